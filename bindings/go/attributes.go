// SPDX-License-Identifier: BSD-2-Clause-Patent

package daos

// #include "flat.h"
import "C"

import (
	"strings"
	"unsafe"
)

// attributes are the user attributes of a pool or a container.
type attributes struct {
	of     string
	handle C.daos_handle_t
	get    C.flat_get_attr_t
	set    C.flat_set_attr_t
	del    C.flat_del_attr_t
	list   C.flat_list_attr_t
}

func (poh *PoolHandle) attributes() attributes {
	return attributes{
		of:     "pool",
		handle: poh.handle,
		get:    C.flat_get_attr_t(C.daos_pool_get_attr),
		set:    C.flat_set_attr_t(C.daos_pool_set_attr),
		del:    C.flat_del_attr_t(C.daos_pool_del_attr),
		list:   C.flat_list_attr_t(C.daos_pool_list_attr),
	}
}

func (coh *ContHandle) attributes() attributes {
	return attributes{
		of:     "container",
		handle: coh.handle,
		get:    C.flat_get_attr_t(C.daos_cont_get_attr),
		set:    C.flat_set_attr_t(C.daos_cont_set_attr),
		del:    C.flat_del_attr_t(C.daos_cont_del_attr),
		list:   C.flat_list_attr_t(C.daos_cont_list_attr),
	}
}

// ListAttributes names the user attributes of the pool.
func (poh *PoolHandle) ListAttributes() ([]string, error) {
	return poh.attributes().names()
}

// GetAttributes reads user attributes of the pool. It fails with Nonexistent if one of them isn't there.
func (poh *PoolHandle) GetAttributes(names ...string) (map[string][]byte, error) {
	return poh.attributes().read(names)
}

// SetAttributes sets user attributes of the pool, all or none. Names have 1 to 511 bytes, values 1 to 1 MiB.
func (poh *PoolHandle) SetAttributes(values map[string][]byte) error {
	return poh.attributes().write(values)
}

// DeleteAttributes deletes user attributes of the pool. One that isn't there is no error.
func (poh *PoolHandle) DeleteAttributes(names ...string) error {
	return poh.attributes().remove(names)
}

// ListAttributes names the user attributes of the container.
func (coh *ContHandle) ListAttributes() ([]string, error) {
	return coh.attributes().names()
}

// GetAttributes reads user attributes of the container. It fails with Nonexistent if one of them isn't there.
func (coh *ContHandle) GetAttributes(names ...string) (map[string][]byte, error) {
	return coh.attributes().read(names)
}

// SetAttributes sets user attributes of the container, all or none. Names have 1 to 511 bytes, values 1 to 1 MiB.
func (coh *ContHandle) SetAttributes(values map[string][]byte) error {
	return coh.attributes().write(values)
}

// DeleteAttributes deletes user attributes of the container. One that isn't there is no error.
func (coh *ContHandle) DeleteAttributes(names ...string) error {
	return coh.attributes().remove(names)
}

func (a attributes) names() ([]string, error) {
	var wanted C.size_t
	buffer := []byte(nil)
	for {
		room := C.size_t(len(buffer))
		wanted = room
		rc := run(func() C.int {
			return C.flat_list_attr(a.list, a.handle, (*C.char)(start(buffer)), &wanted)
		})
		if err := check("list attributes of "+a.of, "", rc); err != nil {
			return nil, err
		}
		if wanted <= room {
			break
		}
		buffer = make([]byte, wanted)
	}
	if wanted == 0 {
		return nil, nil
	}
	return strings.Split(string(buffer[:wanted-1]), "\x00"), nil
}

func (a attributes) read(names []string) (map[string][]byte, error) {
	op := "get attributes of " + a.of
	if len(names) == 0 {
		return nil, nil
	}
	joined, err := joinNames(names)
	if err != nil {
		return nil, refuse(op, "", InvalidInput)
	}
	sizes := make([]C.size_t, len(names))
	var values []byte
	for {
		room := append([]C.size_t(nil), sizes...)
		rc := run(func() C.int {
			return C.flat_get_attr(a.get, a.handle, C.int(len(names)), joined, (*C.char)(start(values)), &sizes[0])
		})
		if err := check(op, strings.Join(names, ", "), rc); err != nil {
			return nil, err
		}
		total, fits := 0, true
		for i, size := range sizes {
			if size == 0 { // the library's answer for an attribute that isn't there
				return nil, refuse(op, names[i], Nonexistent)
			}
			total += int(size)
			fits = fits && size <= room[i]
		}
		if fits {
			return apart(names, values, room, sizes), nil
		}
		values = make([]byte, total)
	}
}

// apart gives each name its value: the first sizes[i] of the room[i] bytes that are its part of values.
func apart(names []string, values []byte, room, sizes []C.size_t) map[string][]byte {
	found := make(map[string][]byte, len(names))
	for i, name := range names {
		found[name] = values[:sizes[i]:sizes[i]]
		values = values[room[i]:]
	}
	return found
}

func (a attributes) write(values map[string][]byte) error {
	op := "set attributes of " + a.of
	if len(values) == 0 {
		return nil
	}
	var names []string
	var bytes []byte
	var sizes []C.size_t
	for name, value := range values {
		names = append(names, name)
		bytes = append(bytes, value...)
		sizes = append(sizes, C.size_t(len(value)))
	}
	joined, err := joinNames(names)
	if err != nil {
		return refuse(op, "", InvalidInput)
	}
	return call(op, strings.Join(names, ", "), func() C.int {
		return C.flat_set_attr(a.set, a.handle, C.int(len(names)), joined, (*C.char)(start(bytes)), &sizes[0])
	})
}

func (a attributes) remove(names []string) error {
	op := "delete attributes of " + a.of
	if len(names) == 0 {
		return nil
	}
	joined, err := joinNames(names)
	if err != nil {
		return refuse(op, "", InvalidInput)
	}
	return call(op, strings.Join(names, ", "), func() C.int {
		return C.flat_del_attr(a.del, a.handle, C.int(len(names)), joined)
	})
}

// joinNames puts names one behind the other, each with a NUL at its end; one with a NUL within is an error.
func joinNames(names []string) (*C.char, error) {
	var joined []byte
	for _, name := range names {
		if strings.IndexByte(name, 0) >= 0 {
			return nil, InvalidInput
		}
		joined = append(append(joined, name...), 0)
	}
	return (*C.char)(unsafe.Pointer(&joined[0])), nil
}
