"""The calls of one process. Each is drawn by looking at the native side, and gives a function that makes it on either side."""

import contextlib
import posixpath

import h5py
import numpy as np

from vol_differential import values

NAMES = ["a", "b", "c", "d", "é"]
HANDLES_MAX = 6


class Side:
    """A file that is open once or twice, and the handles that the program holds."""

    def __init__(self, path, options, is_ordered):
        self.path, self.options = path, options
        self.files = [h5py.File(path, "w", track_order=is_ordered, **options)]
        self.held = []

    def hold(self, item):
        self.held = [*self.held, item][-HANDLES_MAX:]

    def item(self, number):
        return [*self.files, *self.held][number]

    def reopen(self, mode):
        self.close()
        self.files = [h5py.File(self.path, mode, **self.options)]

    def close(self):
        self.held = []
        for file in self.files:
            file.close()

    def described(self):
        seen = []
        return [values.described(item, seen) for item in [self.files[0]["/"], *self.held]]


class Drawer:
    """Draws calls. Most are valid, and many are refused."""

    def __init__(self, random, native):
        self.random, self.native = random, native
        # A native file that is read-only can't give a fill value of variable length.
        self.may_be_read_only = True

    def call(self):
        """The call's name with its arguments, and its function."""
        kinds = {
            self.create_group: 4, self.create_dataset: 8, self.assign: 3, self.open: 8, self.drop: 1, self.delete: 4,
            self.hard_link: 2, self.soft_link: 2, self.move: 3, self.copy: 2, self.look: 3, self.visit: 1, self.name: 1,
            self.read: 5, self.write: 8, self.write_field: 2, self.resize: 5, self.append: 3,
            self.set_attribute: 5, self.change_attribute: 3, self.reopen: 1, self.open_again: 0.3,
        }  # fmt: skip
        while True:
            (kind,) = self.random.choices(list(kinds), kinds.values())
            if call := kind():
                arguments = dict(zip(call.__code__.co_freevars, [cell.cell_contents for cell in call.__closure__ or []], strict=True))
                return f"{kind.__name__} {arguments}", call

    def handle(self, kind=h5py.Group, fits=lambda item: True):
        items = [*self.native.files, *self.native.held]
        numbers = [number for number, item in enumerate(items) if isinstance(item, kind) and fits(item)]
        return self.random.choice(numbers) if numbers else None

    def path(self, group=None):
        """With a group, mostly one that exists below it."""
        parts = []
        if group is not None and self.random.random() < 0.85:
            item = self.native.item(group)
            while isinstance(item, h5py.Group) and len(item) and (not parts or self.random.random() < 0.5):
                parts.append(self.random.choice(list(item)))
                item = item[parts[-1]] if isinstance(item.get(parts[-1], getlink=True), h5py.HardLink) else None
            if parts:
                return "/".join(parts)
        parts = self.random.choices(NAMES, k=self.random.choice([1, 1, 1, 1, 2, 2, 3]))
        if len(parts) == 3 and self.maybe(0.2):
            parts.insert(1, self.random.choice(["", "."]))
        return self.random.choice(["", "", "", "/", "./"]) + "/".join(parts)

    def maybe(self, share=0.5):
        return self.random.random() < share

    def found(self, at, path):
        with contextlib.suppress(RuntimeError):
            return self.native.item(at).get(path)

    def is_parent(self, at, path, item):
        """HDF5 corrupts its heap after a group of a native file has lost a link to itself. Longer cycles are made."""
        parent = self.found(at, posixpath.dirname(path) or ".")
        return isinstance(item, h5py.Group) and isinstance(parent, h5py.Group) and parent["."] == item["."]

    def leads_to_parent(self, at, path):
        """So it does if that link is below a group that is deleted."""
        item, links = self.found(at, path), []
        if not isinstance(item, h5py.Group):
            return False
        item.visit_links(links.append)
        return any(self.is_parent(at, path, item[link]) for link in links if isinstance(item.get(link, getlink=True), h5py.HardLink))

    def create_group(self):
        at, path, is_ordered = self.handle(), self.path(), self.maybe()
        return lambda side: side.hold(side.item(at).create_group(path, track_order=is_ordered))

    def create_dataset(self):
        at, path = self.handle(), self.path() if self.maybe(0.9) else None
        datatype, shape = self.random.choice(values.DATATYPES), values.shape(self.random)
        options = {"shape": shape, "dtype": datatype, "track_order": self.maybe()}
        if self.maybe():
            options["data"] = values.array(self.random, datatype, shape)
        if shape and self.maybe(0.7):
            options["maxshape"] = tuple(self.random.choice([None, None, size + 3]) for size in shape)
            options["chunks"] = tuple(self.random.randint(1, 3) for _ in shape)
        if self.maybe() and not (datatype.names and datatype.hasobject):
            options["fillvalue"] = values.array(self.random, datatype, ())[()]
            self.may_be_read_only &= not datatype.hasobject
        # By default, what was never written in a native dataset without chunks has the bytes of deleted objects.
        native = self.native
        return lambda side: side.hold(side.item(at).create_dataset(path, fill_time="alloc" if side is native else None, **options))

    def assign(self):
        at, path, datatype = self.handle(), self.path(), self.random.choice(values.DATATYPES)
        value = self.random.choice([datatype, h5py.Empty("f4"), "text", values.array(self.random, datatype, (3,))])
        return lambda side: side.item(at).__setitem__(path, value)

    def open(self):
        at = self.handle()
        path = self.path(at)
        return lambda side: side.hold(side.item(at)[path])

    def drop(self):
        number = self.random.randrange(HANDLES_MAX)
        return lambda side: side.held.__delitem__(slice(number, number + 1))

    def delete(self):
        at = self.handle()
        path = self.path(at)
        if self.leads_to_parent(at, path):
            return None
        return lambda side: side.item(at).__delitem__(path)

    def hard_link(self):
        at, path, target = self.handle(), self.path(), self.handle(h5py.HLObject)
        if self.is_parent(at, path, self.native.item(target)):
            return None
        return lambda side: side.item(at).__setitem__(path, side.item(target))

    def soft_link(self):
        at = self.handle()
        path, target = self.path(), self.path(at)
        return lambda side: side.item(at).__setitem__(path, h5py.SoftLink(target))

    def move(self):
        # HDF5 crashes when it moves a link from a native group that has lost its name. Opened by that, it has it again.
        at = self.handle(fits=lambda item: item.name and self.found(0, item.name) == item)
        old, new = self.path(at), self.path()
        if self.is_parent(at, new, self.found(at, old)):
            return None
        native = self.native
        return lambda side: (side.item(0)[side.item(at).name] if side is native else side.item(at)).move(old, new)

    def copy(self):
        # HDF5 damages its own state when it refuses to copy into a native file that is read-only.
        if self.native.files[0].mode == "r":
            return None
        at, to = self.handle(), self.handle()
        old, new = self.path(at), self.path()
        # A native file looks for an existing name below the target group, also if the path is absolute.
        to = 0 if new.startswith("/") else to
        options = {"shallow": self.maybe(0.2), "without_attrs": self.maybe(0.2)}
        # It also fails where a soft link leads to the target's group.
        if self.passes_soft_link(to, new):
            return None
        return lambda side: side.item(at).copy(old, side.item(to), new, **options)

    def passes_soft_link(self, at, path):
        group = self.native.item(at)
        for name in [name for name in path.split("/")[:-1] if name not in ("", ".")]:
            if isinstance(group.get(name, getlink=True), h5py.SoftLink):
                return True
            if not isinstance(group := group.get(name), h5py.Group):
                break
        return False

    def look(self):
        at = self.handle()
        path = self.path(at)
        return self.random.choice([
            lambda side: path in side.item(at),
            lambda side: type(side.item(at).get(path)).__name__,
            lambda side: type(side.item(at).get(path, getlink=True)).__name__,
            lambda side: (len(side.item(at)), list(reversed(side.item(at)))),
            lambda side: side.item(at).require_group(path) == side.item(at)[path],
        ])  # fmt: skip

    def visit(self):
        at, method = self.handle(), self.random.choice(["visit", "visit_links"])

        def call(side):
            top, paths = side.item(at), []
            getattr(top, method)(paths.append)
            # Along a cycle, a native file enters the first group again if that has only one link.
            again = [path for path in paths if isinstance(top.get(path, getlink=True), h5py.HardLink) and top[path] == top]
            return [path for path in paths if not any(f"{path}/".startswith(f"{start}/") for start in again)]

        return call

    def name(self):
        """Which of an object's names it gives is open. If it gives one, that is right."""
        at, native = self.handle(h5py.HLObject), self.native

        def call(side):
            item = side.item(at)
            return side is native or item.name is None or item.file[item.name] == item

        return call

    def read(self):
        if (at := self.handle(h5py.Dataset)) is None:
            return None
        dataset = self.native.item(at)
        index = values.selection(self.random, dataset.shape)
        if dataset.dtype.names and self.maybe():
            fields = self.random.sample(dataset.dtype.names, self.random.randint(1, 2))
            return lambda side: side.item(at).fields(fields)[index]
        if self.maybe(0.2):
            converted = self.random.choice(["f4", "i8", "u1"])
            return lambda side: side.item(at).astype(converted)[index]
        return lambda side: side.item(at)[index]

    def values_for(self, dataset, index, datatype):
        """Values of the selection's shape, or one for all of it."""
        try:
            shape = np.empty(dataset.shape or ())[index].shape
        except IndexError:
            shape = ()
        return values.array(self.random, datatype, shape if self.maybe(0.7) else ())

    def write(self):
        if (at := self.handle(h5py.Dataset)) is None:
            return None
        dataset = self.native.item(at)
        index = values.selection(self.random, dataset.shape)
        datatype = dataset.dtype if self.maybe(0.85) else np.dtype(self.random.choice(["i8", "f4", "S4"]))
        value = self.values_for(dataset, index, datatype)
        return lambda side: side.item(at).__setitem__(index, value)

    def write_field(self):
        if (at := self.handle(h5py.Dataset, lambda item: item.dtype.names and item.shape)) is None:
            return None
        dataset = self.native.item(at)
        index = tuple(slice(self.random.randint(0, size // 2), None, self.random.choice([1, 1, 2, 3])) for size in dataset.shape)
        field = dataset.dtype.names[self.random.choice([0, -1])]
        value = self.values_for(dataset, index, dataset.dtype)[field]
        # A native file gives the other fields no fill value if a first write covers all elements of a chunk.
        if dataset.file.mode != "r" and dataset.size:
            dataset[()] = dataset[()]
        return lambda side: side.item(at).__setitem__((*index, field), value)

    def resize(self):
        if (at := self.handle(h5py.Dataset, lambda item: item.shape)) is None:
            return None
        shape = tuple(max(0, size + self.random.randint(-3, 4)) for size in self.native.item(at).shape)
        return lambda side: side.item(at).resize(shape)

    def append(self):
        if (at := self.handle(h5py.Dataset, lambda item: item.shape and item.chunks)) is None:
            return None
        rows = values.array(self.random, self.native.item(at).dtype, (2, *self.native.item(at).shape[1:]))

        def call(side):
            dataset = side.item(at)
            dataset.resize(len(dataset) + 2, axis=0)
            dataset[-2:] = rows

        return call

    def set_attribute(self):
        at, name = self.handle(h5py.HLObject), self.random.choice(NAMES)
        value = values.array(self.random, self.random.choice(values.DATATYPES), values.shape(self.random)[:2])
        value = self.random.choice([value, value, value, "text", h5py.Empty("i2")])
        return lambda side: side.item(at).attrs.__setitem__(name, value)

    def change_attribute(self):
        at = self.handle(h5py.HLObject)
        name, other = self.random.choice([*self.native.item(at).attrs, "a"]), self.random.choice(NAMES)
        number = self.random.randrange(50)

        def create_twice(side):
            h5py.h5a.create(side.item(at).id, name.encode(), h5py.h5t.NATIVE_INT32, h5py.h5s.create(h5py.h5s.SCALAR))

        return self.random.choice([
            lambda side: side.item(at).attrs.__delitem__(name),
            lambda side: side.item(at).attrs.__delitem__(other),
            # A native file that is read-only raises, and gives the new value from then on.
            (lambda side: side.item(at).attrs.modify(name, number)) if self.native.files[0].mode != "r" else None,
            lambda side: h5py.h5a.rename(side.item(at).id, name.encode(), other.encode()),
            create_twice,
        ])  # fmt: skip

    def reopen(self):
        mode = "r" if self.maybe(0.15) and self.may_be_read_only else "r+"
        return lambda side: side.reopen(mode)

    def open_again(self):
        if len(self.native.files) > 1:
            return None
        return lambda side: side.files.append(h5py.File(side.path, side.files[0].mode, **side.options))
