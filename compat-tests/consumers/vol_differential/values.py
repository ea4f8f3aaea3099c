"""Random datatypes, values and selections, and a plain form of results in which they can be compared."""

import h5py
import numpy as np

TEXT = h5py.string_dtype()
COMPOUND = np.dtype([("id", "<i4"), ("weight", ">f8"), ("tag", "S3")])
DATATYPES = [
    np.dtype("<i4"),
    np.dtype(">i2"),
    np.dtype("u1"),
    np.dtype("<f8"),
    np.dtype("c8"),
    np.dtype("?"),
    np.dtype("S5"),
    h5py.string_dtype("utf-8", 8),
    TEXT,
    h5py.string_dtype("ascii"),
    h5py.enum_dtype({"low": 0, "middle": 1, "high": 2}, "i1"),
    COMPOUND,
    np.dtype([("at", "<f4", (2,)), ("inner", [("a", "u2"), ("b", "i8")])], align=True),
    np.dtype([("id", "<i2"), ("note", TEXT)]),
]
WORDS = ["", "a", "bc", "none", "xyz"]


def array(random, datatype, shape):
    values = np.zeros(shape, datatype)
    fill(random, values)
    return values


def fill(random, values):
    if values.dtype.names:
        for name in values.dtype.names:
            fill(random, values[name])
        return
    for at in np.ndindex(values.shape):
        if values.dtype.kind == "O":
            values[at] = random.choice([*WORDS, "long " * 300])
        elif values.dtype.kind == "S":
            values[at] = random.choice(WORDS)
        else:
            values[at] = random.randrange(3 if values.dtype.metadata else 100)


def shape(random):
    return tuple(random.choice([0, 1, 2, 3, 5, 7]) for _ in range(random.choice([0, 1, 1, 1, 2, 2, 3])))


def selection(random, extent):
    """An index for a dataset of this shape. Now and then it is out of range."""
    if not extent or random.random() < 0.2:
        return random.choice([(), Ellipsis])
    if random.random() < 0.1:
        return np.array([random.random() < 0.5 for _ in range(int(np.prod(extent)))], bool).reshape(extent)
    listed = random.randrange(4 * len(extent))

    def along(axis, size):
        if axis == listed:
            return sorted(random.sample(range(size), random.randint(0, size)))
        if random.random() < 0.3:
            return random.randint(-size, size)
        return slice(random.randint(0, size // 2), random.randint(size // 2, size + 1), random.choice([1, 1, 2, 3]))

    return tuple(along(axis, size) for axis, size in enumerate(extent))


def plain(value):
    """Nested lists and built-in scalars."""
    if isinstance(value, (np.ndarray, np.generic)):
        return [str(value.dtype), value.shape, plain(value.tolist())]
    if isinstance(value, (list, tuple)):
        return [plain(item) for item in value]
    if isinstance(value, h5py.Empty):
        return ["empty", str(value.dtype)]
    return value


def described(item, seen):
    """All that can be seen of an object, and below it. An object that is met again is its number in `seen`."""
    if item in seen:
        return seen.index(item)
    seen.append(item)
    description = {"attributes": [(name, plain(value)) for name, value in item.attrs.items()]}
    if isinstance(item, h5py.Dataset):
        description.update(shape=item.shape, limits=item.maxshape, type=str(item.dtype), values=plain(item[()]))
        if not (item.dtype.names and item.dtype.hasobject):
            description["fill"] = plain(item.fillvalue)
    elif isinstance(item, h5py.Datatype):
        description["type"] = str(item.dtype)
    else:
        links = [(name, item.get(name, getlink=True)) for name in item]
        description["members"] = [
            (name, link.path if isinstance(link, h5py.SoftLink) else described(item[name], seen)) for name, link in links
        ]
    return description
