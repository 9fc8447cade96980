// SPDX-License-Identifier: Apache-2.0

package lightcone

import "strings"

const keyBytesMax = 4096

// Range is a range of keys. The zero Range is the whole keyspace.
type Range struct {
	start, end string // an empty end is unbounded
	empty      bool
	err        *Error
}

// Prefix returns the keys that start with prefix.
func Prefix(prefix string) Range { return Range{start: prefix, end: prefixEnd(prefix)} }

// TuplePrefix returns a packed tuple and all tuples that extend it. Unlike Prefix, it matches only
// whole elements.
func TuplePrefix(packed string) Range {
	if packed == "" {
		return Range{}
	}
	return Range{start: packed, end: packed + "\xff"}
}

// Between returns the keys from start up to but not including end. An empty bound is open.
func Between(start, end string) Range {
	if end != "" && start > end {
		return Range{err: invalid("start is greater than end; start is the lower bound, even in a reverse scan")}
	}
	return Range{start: start, end: end, empty: end != "" && start == end}
}

// Key returns the range that holds only this key.
func Key(key string) Range {
	if key == "" {
		return Range{err: invalid("the key must not be empty")}
	}
	return Range{start: key, end: successor(key)}
}

// From drops the keys below key. Like After and Before, it takes a whole key within the range, and
// does nothing for an empty one.
func (r Range) From(key string) Range { return r.narrow(key, key, r.end) }

// After drops the keys up to and including key. To paginate, pass the last key of the previous page.
func (r Range) After(key string) Range {
	if next := successor(key); key == "" || next != "" && key != r.end {
		return r.narrow(key, next, r.end)
	}
	return r.narrow(key, key, key)
}

// Before drops key and all greater keys. It paginates a reverse scan.
func (r Range) Before(key string) Range { return r.narrow(key, r.start, key) }

func (r Range) narrow(bound, start, end string) Range {
	switch {
	case r.err != nil || bound == "":
		return r
	case bound < r.start || r.end != "" && bound > r.end:
		return Range{err: invalid("the bound %q is outside the range from %q to %q; a bound is a whole key, including the prefix", bound, r.start, r.end)}
	}
	return Range{start: start, end: end, empty: r.empty || end != "" && start >= end}
}

// prefixEnd returns the first key after all that have the prefix, or "" if there is none.
func prefixEnd(prefix string) string {
	for strings.HasSuffix(prefix, "\xff") {
		prefix = prefix[:len(prefix)-1]
	}
	end := []byte(prefix)
	if len(end) > 0 {
		end[len(end)-1]++
	}
	return string(end)
}

// successor returns the next valid key, or "" if there is none.
func successor(key string) string {
	if len(key) < keyBytesMax {
		return key + "\x00"
	}
	return prefixEnd(key)
}
