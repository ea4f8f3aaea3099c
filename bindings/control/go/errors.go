// SPDX-License-Identifier: BSD-2-Clause-Patent

package control

import (
	"errors"
	"fmt"
)

// Code is a negative DER_ number. docs/errors.md tells causes and remedies. Test for one with errors.Is(err, control.DerExist).
type Code int32

// Error is the name and the number, as in DER_EXIST(-1004).
func (c Code) Error() string {
	name, known := codeNames[c]
	if !known {
		name = codeNames[DerUnknown]
	}
	return fmt.Sprintf("%s(%d)", name, int32(c))
}

// Error is the type of every error of this package.
type Error struct {
	Code Code
	// Message is the server's, if one has answered.
	Message string
	// Uncertain is set if the call asked for a change that may have been made, or may yet be.
	Uncertain bool
	// The error of the context that has ended the call.
	cause error
}

// Error puts the three into a line.
func (e *Error) Error() string {
	if e.Uncertain {
		return fmt.Sprintf("%s; the change may have been made: look, or repeat the call [%v]", e.Message, e.Code)
	}
	return fmt.Sprintf("%s [%v]", e.Message, e.Code)
}

// Unwrap is the code.
func (e *Error) Unwrap() error {
	return e.Code
}

// Is makes errors.Is answer for context.Canceled and context.DeadlineExceeded.
func (e *Error) Is(target error) bool {
	return e.cause != nil && target == e.cause
}

func failure(code Code, format string, arguments ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, arguments...)}
}

// asError is the *Error in err, which is one of this package.
func asError(err error) *Error {
	var own *Error
	if errors.As(err, &own) {
		return own
	}
	return failure(DerMisc, "%v", err)
}
