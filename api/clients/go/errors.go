// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"lightcone/internal/pb"
)

// Status is the stable name of a kind of error. Test for one with errors.Is.
type Status string

// The common statuses. Only after ErrUnknownOutcome may a failed commit have been applied.
const (
	ErrAbortedRetry       Status = "ABORTED_RETRY"
	ErrAlreadyExists      Status = "ALREADY_EXISTS"
	ErrCanceled           Status = "CANCELLED"
	ErrClockAhead         Status = "CLOCK_AHEAD"
	ErrConditionFailed    Status = "CONDITION_FAILED"
	ErrDeadlineExceeded   Status = "DEADLINE_EXCEEDED"
	ErrDuplicate          Status = "DUPLICATE" // in a unique index, or the key of an Insert; also matches ErrConditionFailed
	ErrFailedPrecondition Status = "FAILED_PRECONDITION"
	ErrInvalidArgument    Status = "INVALID_ARGUMENT"
	ErrLockBusy           Status = "LOCK_BUSY" // also matches ErrConditionFailed
	ErrNoSpace            Status = "NO_SPACE"
	ErrNotFound           Status = "NOT_FOUND" // a keyspace, topic or index, or the document of an Update
	ErrNotSupported       Status = "NOT_SUPPORTED"
	ErrOverloaded         Status = "OVERLOADED"
	ErrPermissionDenied   Status = "PERMISSION_DENIED"
	ErrResourceExhausted  Status = "RESOURCE_EXHAUSTED"
	ErrSnapshotTooOld     Status = "SNAPSHOT_TOO_OLD"
	ErrUnauthenticated    Status = "UNAUTHENTICATED"
	ErrUnavailable        Status = "UNAVAILABLE"
	ErrUnknownOutcome     Status = "UNKNOWN_OUTCOME"
)

// Error returns the status's name.
func (s Status) Error() string { return string(s) }

// Error is the type of this package's errors. Get it with errors.As.
type Error struct {
	Status  Status
	Reason  string // a stable name for the cause, such as WRONG_CLUSTER; may be empty
	Message string // may change in any release
	Address string // the node, if one was involved
	Field   string // the invalid field, or the index that a collection's error is about
	Limit   uint64 // the limit that was exceeded

	// Key is the key of a failed condition or a conflict. After ErrUnknownOutcome, pass it and
	// TxnID to Settle on a DB that is open on Keyspace.
	Key      string
	TxnID    TxnID
	Keyspace string

	// StockElsewhere is what other homes hold of a stock that this home could not take enough of.
	StockElsewhere uint64

	action pb.Action
	detail *pb.ErrorDetail // nil unless a node sent the error
	cause  error

	keepsNode bool // no failover, whatever the action
}

// Error returns the status and the message.
func (e *Error) Error() string {
	if e.Address != "" {
		return fmt.Sprintf("lightcone: %s: %s: %s", e.Status, e.Address, e.Message)
	}
	return fmt.Sprintf("lightcone: %s: %s", e.Status, e.Message)
}

// Is reports whether target is the error's Status.
func (e *Error) Is(target error) bool {
	return target == e.Status || (e.Status == ErrLockBusy || e.Status == ErrDuplicate) && target == ErrConditionFailed
}

// Unwrap returns the cause outside this package, such as context.Canceled.
func (e *Error) Unwrap() error { return e.cause }

func (e *Error) retryable() bool { return e.action > pb.Action_ACTION_GIVE_UP }

func (e *Error) inDoubt() bool { return e.action == pb.Action_ACTION_RESOLVE }

// then returns a copy with this action.
func (e *Error) then(action pb.Action) *Error {
	other := *e
	other.action = action
	return &other
}

func errorf(s Status, format string, args ...any) *Error {
	return &Error{Status: s, Message: fmt.Sprintf(format, args...), action: pb.Action_ACTION_GIVE_UP}
}

func invalid(format string, args ...any) *Error { return errorf(ErrInvalidArgument, format, args...) }

func errClosed() *Error { return errorf(ErrCanceled, "the database is closed") }

// nodeError blames one node, so another may succeed.
func nodeError(s Status, address, format string, args ...any) *Error {
	e := errorf(s, format, args...)
	e.Address, e.action = address, pb.Action_ACTION_NEXT_NODE
	return e
}

// public keeps a nil *Error from becoming a non-nil error.
func public(e *Error) error {
	if e == nil {
		return nil
	}
	return e
}

func wrap(s Status, cause error) *Error {
	e := errorf(s, "%v", cause)
	e.cause = cause
	return e
}

func contextError(ctx context.Context) *Error {
	err := ctx.Err()
	if deadline, ok := ctx.Deadline(); err == nil && ok && !time.Now().Before(deadline) {
		err = context.DeadlineExceeded // gRPC can notice before the context's timer fires.
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, context.DeadlineExceeded):
		return wrap(ErrDeadlineExceeded, err)
	}
	return wrap(ErrCanceled, err)
}

func fromDetail(d *pb.ErrorDetail, address string) *Error {
	e := &Error{Status: Status(d.Status), Reason: d.Reason, Message: d.Message, Address: address,
		Field: d.Field, Limit: d.Limit, Key: string(d.Key), action: d.Action, detail: d}
	copy(e.TxnID[:], d.TxnId)
	if d.Reason == "DUPLICATE" {
		e.Status = ErrDuplicate
	}
	if _, known := pb.Action_name[int32(d.Action)]; !known || d.Action == pb.Action_ACTION_UNSPECIFIED {
		e.action = pb.Action_ACTION_RESOLVE // the only action that is always safe
	}
	return e
}

var tooLargeForProxy = regexp.MustCompile(`HTTP status code[a-z :]* 413\b`)

// fromRPC converts the error of a call that may have reached the node.
func fromRPC(err error, trailer metadata.MD, address string) *Error {
	for _, encoded := range trailer.Get("lightcone-error-bin") {
		if d := new(pb.ErrorDetail); proto.Unmarshal([]byte(encoded), d) == nil {
			return fromDetail(d, address)
		}
	}
	s := status.Convert(err)
	e := nodeError(ErrUnavailable, address, "%s", s.Message()).then(pb.Action_ACTION_RESOLVE)
	switch {
	case tooLargeForProxy.MatchString(s.Message()):
		e.Status, e.action = ErrResourceExhausted, pb.Action_ACTION_GIVE_UP
		e.Message = "a proxy refused the request as too large (HTTP 413); raise its limit, such as nginx's client_max_body_size"
	case s.Code() == codes.Unimplemented:
		e.Status = ErrNotSupported
	case s.Code() == codes.DeadlineExceeded:
		e.Status = ErrDeadlineExceeded
	}
	return e
}
