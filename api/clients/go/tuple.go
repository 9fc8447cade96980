// SPDX-License-Identifier: Apache-2.0

package lightcone

import (
	"encoding/binary"
	"math"
	"math/big"
	"reflect"
	"strings"
	"unicode/utf8"
)

// Tuple is a composite key. Its elements are nil, []byte, string, Tuple, any integer type, *big.Int,
// float64, bool and UUID. Packed tuples sort element by element: by type in that order, then by
// value. The encoding is that of FoundationDB's tuple layer.
type Tuple []any

// UUID is a tuple element. Any other type based on [16]byte is accepted too.
type UUID [16]byte

const (
	codeNull, codeBytes, codeString, codeNested  = 0x00, 0x01, 0x02, 0x05
	codeLongNegative, codeZero, codeLongPositive = 0x0b, 0x14, 0x1d
	codeFloat, codeDouble                        = 0x20, 0x21
	codeFalse, codeTrue, codeUUID                = 0x26, 0x27, 0x30
	nestingMax                                   = keyBytesMax / 2 // no key can hold more
)

// Pack encodes a tuple as a key. Use TuplePrefix to scan the tuples that extend it.
func Pack(elements ...any) (string, error) {
	key, err := appendTuple(nil, elements, 0)
	return string(key), public(err)
}

// MustPack is like Pack, but panics on an unsupported type or a string that is not UTF-8.
func MustPack(elements ...any) string {
	key, err := Pack(elements...)
	if err != nil {
		panic(err)
	}
	return key
}

func appendTuple(key []byte, elements []any, depth int) (_ []byte, err *Error) {
	if depth > nestingMax {
		return nil, invalid("the tuple is nested too deeply")
	}
	for _, element := range elements {
		if key, err = appendElement(key, element, depth); err != nil {
			return nil, err
		}
	}
	return key, nil
}

func appendElement(key []byte, element any, depth int) ([]byte, *Error) {
	if n, ok := element.(*big.Int); ok && n != nil {
		return appendInteger(key, n)
	}
	switch v := reflect.ValueOf(element); {
	case element == nil && depth > 0:
		return append(key, codeNull, 0xff), nil
	case element == nil:
		return append(key, codeNull), nil
	case v.CanInt():
		return appendInteger(key, big.NewInt(v.Int()))
	case v.CanUint():
		return appendInteger(key, new(big.Int).SetUint64(v.Uint()))
	case v.Kind() == reflect.Float64:
		bits := math.Float64bits(v.Float())
		return binary.BigEndian.AppendUint64(append(key, codeDouble), bits^(uint64(int64(bits)>>63)|1<<63)), nil
	case v.Kind() == reflect.Bool && v.Bool():
		return append(key, codeTrue), nil
	case v.Kind() == reflect.Bool:
		return append(key, codeFalse), nil
	case v.Kind() == reflect.String && utf8.ValidString(v.String()):
		return appendEscaped(key, codeString, v.String()), nil
	case v.Kind() == reflect.String:
		return nil, invalid("a string in a tuple must be UTF-8; use []byte for other data")
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return appendEscaped(key, codeBytes, string(v.Bytes())), nil
	case v.Kind() == reflect.Array && v.CanConvert(reflect.TypeOf(UUID{})):
		id := v.Convert(reflect.TypeOf(UUID{})).Interface().(UUID)
		return append(append(key, codeUUID), id[:]...), nil
	case v.CanConvert(reflect.TypeOf(Tuple{})):
		key, err := appendTuple(append(key, codeNested), v.Convert(reflect.TypeOf(Tuple{})).Interface().(Tuple), depth+1)
		return append(key, 0), err
	}
	return nil, invalid("a tuple cannot hold a %T; see the documentation of Tuple", element)
}

func appendEscaped(key []byte, code byte, text string) []byte {
	return append(append(append(key, code), strings.ReplaceAll(text, "\x00", "\x00\xff")...), 0)
}

func invert(data []byte) []byte {
	for i := range data {
		data[i] ^= 0xff
	}
	return data
}

func appendInteger(key []byte, n *big.Int) ([]byte, *Error) {
	body := n.Bytes()
	size := len(body)
	if size > 255 {
		return nil, invalid("an integer in a tuple has %d bytes; the limit is 255", size)
	} else if size > 8 {
		body, size = append([]byte{byte(size)}, body...), 9
	}
	if n.Sign() < 0 {
		body, size = invert(body), -size
	}
	return append(append(key, byte(codeZero+size)), body...), nil
}

// Unpack decodes a key that Pack made. An integer is an int64 if it fits, and otherwise a *big.Int.
func Unpack(key string) (Tuple, error) {
	d, tuple := &decoder{rest: key}, Tuple{}
	for d.rest != "" && d.fault == "" {
		tuple = append(tuple, d.element(d.take(1)[0], 0))
	}
	if d.fault != "" {
		return nil, invalid("the key is not a packed tuple: %s", d.fault)
	}
	return tuple, nil
}

// decoder yields zeros after a fault, which end every loop.
type decoder struct{ rest, fault string }

func (d *decoder) fail(fault string) { d.rest, d.fault = "", firstOf(d.fault, fault) }

func (d *decoder) take(size int) []byte {
	data := make([]byte, size)
	if copy(data, d.rest) < size {
		d.fail("it is truncated")
	} else {
		d.rest = d.rest[size:]
	}
	return data
}

// next returns the next byte of a string or a nested tuple, or false at its end.
func (d *decoder) next() (byte, bool) {
	b := d.take(1)[0]
	if b == 0 && strings.HasPrefix(d.rest, "\xff") {
		d.take(1)
		return 0, true
	}
	return b, b != 0
}

func (d *decoder) element(code byte, depth int) any {
	switch {
	case code == codeNull:
		return nil
	case code == codeFalse || code == codeTrue:
		return code == codeTrue
	case code == codeBytes || code == codeString:
		data := []byte{}
		for b, ok := d.next(); ok; b, ok = d.next() {
			data = append(data, b)
		}
		if code == codeBytes {
			return data
		} else if !utf8.Valid(data) {
			d.fail("a string is not UTF-8")
		}
		return string(data)
	case code == codeNested && depth < nestingMax:
		tuple := Tuple{}
		for inner, ok := d.next(); ok; inner, ok = d.next() {
			tuple = append(tuple, d.element(inner, depth+1))
		}
		return tuple
	case code >= codeLongNegative && code <= codeLongPositive:
		return d.integer(int(code) - codeZero)
	case code == codeFloat:
		bits := binary.BigEndian.Uint32(d.take(4))
		return float64(math.Float32frombits(bits ^ (uint32(int32(^bits)>>31) | 1<<31)))
	case code == codeDouble:
		bits := binary.BigEndian.Uint64(d.take(8))
		return math.Float64frombits(bits ^ (uint64(int64(^bits)>>63) | 1<<63))
	case code == codeUUID:
		return *(*UUID)(d.take(16))
	}
	d.fail("it has an unsupported type code")
	return nil
}

// integer takes the number of bytes, which is negative for a negative number.
func (d *decoder) integer(size int) any {
	take, negative := d.take, size < 0
	if negative {
		take, size = func(n int) []byte { return invert(d.take(n)) }, -size
	}
	if size > 8 {
		size = int(take(1)[0])
	}
	n := new(big.Int).SetBytes(take(size))
	if negative {
		n.Neg(n)
	}
	if n.IsInt64() {
		return n.Int64()
	}
	return n
}
