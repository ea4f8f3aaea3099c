// SPDX-License-Identifier: BSD-2-Clause-Patent

package daos

// #include "flat.h"
import "C"

import "errors"

// Tx is a transaction, or a snapshot that is open for reading. In of objects, key-value stores and arrays has them work
// in it.
type Tx struct {
	handle C.daos_handle_t
}

// Transaction has a function make changes that take effect together, or not at all if it returns an error. Within,
// reads see the state before its changes.
//
// When it meets another transaction, its calls fail with RestartTransaction. The function is to return that error, and
// is then called anew: so it must not change anything else.
func (coh *ContHandle) Transaction(work func(tx *Tx) error) error {
	tx := new(Tx)
	if err := call("open transaction", "", func() C.int {
		return C.daos_tx_open(coh.handle, &tx.handle, 0, nil)
	}); err != nil {
		return err
	}
	defer C.daos_tx_close(tx.handle, nil)
	for {
		err := work(tx)
		if err == nil {
			err = call("commit transaction", "", func() C.int { return C.flat_commit(tx.handle) })
		}
		if !errors.Is(err, RestartTransaction) {
			return err
		}
		if err := call("restart transaction", "", func() C.int {
			return C.daos_tx_restart(tx.handle, nil)
		}); err != nil {
			return err
		}
	}
}

// CreateSnapshot makes a snapshot: it holds what was written before the call, and never changes. The name may be empty.
//
// It fails with Exists if another snapshot of the container has the name.
func (coh *ContHandle) CreateSnapshot(name string) (Epoch, error) {
	const op = "create snapshot"
	var spelled *C.char
	if name != "" {
		var err error
		if spelled, err = text(name); err != nil {
			return 0, refuse(op, name, InvalidInput)
		}
	}
	var epoch C.daos_epoch_t
	err := call(op, name, func() C.int { return C.daos_cont_create_snap(coh.handle, &epoch, spelled, nil) })
	return Epoch(epoch), err
}

// DestroySnapshot destroys a snapshot. It fails with Nonexistent if there is none of that epoch.
func (coh *ContHandle) DestroySnapshot(epoch Epoch) error {
	one := C.daos_epoch_range_t{epr_lo: C.daos_epoch_t(epoch), epr_hi: C.daos_epoch_t(epoch)}
	return call("destroy snapshot", "", func() C.int { return C.daos_cont_destroy_snap(coh.handle, one, nil) })
}

// OpenSnapshot opens a snapshot for reading, to be closed with Close. Whether there is one of that epoch isn't checked.
func (coh *ContHandle) OpenSnapshot(epoch Epoch) (*Tx, error) {
	tx := new(Tx)
	rc := run(func() C.int {
		return C.daos_tx_open_snap(coh.handle, C.daos_epoch_t(epoch), &tx.handle, nil)
	})
	if err := check("open snapshot", "", rc); err != nil {
		return nil, err
	}
	return tx, nil
}

// Close closes a snapshot. Transactions are closed by Transaction.
func (tx *Tx) Close() error {
	return call("close snapshot", "", func() C.int { return C.daos_tx_close(tx.handle, nil) })
}
