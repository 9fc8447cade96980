// SPDX-License-Identifier: Apache-2.0

// The stored form of a collection's indexes, which all clients share. See
// docs/internals/protocols/collections.md.

package lightcone

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"
)

// FieldType is the JSON type of an indexed field.
type FieldType string

// An IntegerField lies within ±(2^53 - 1), because larger integers round to the same float. Use a
// TimeField for a time.Time, whose JSON does not sort as a string.
const (
	StringField  FieldType = "string"
	IntegerField FieldType = "integer"
	NumberField  FieldType = "number"
	BooleanField FieldType = "boolean"
	TimeField    FieldType = "time"
)

const schemaFormat, indexesMax, integerMax = 1, 32, 1<<53 - 1

var expectedTypes = map[FieldType]string{StringField: "a Unicode string", IntegerField: "an integer within ±(2^53 - 1)",
	NumberField: "a number", BooleanField: "a boolean", TimeField: "an RFC 3339 time with a zone"}

var timeFormat = regexp.MustCompile(`^\d{4}-\d\d-\d\dT([01]\d|2[0-3]):[0-5]\d:[0-5]\d(\.\d{1,9})?(Z|[+-]([01]\d|2[0-3]):[0-5]\d)$`)

// parseDocument returns nil if there is no value, or a raw write has stored something else.
func parseDocument(value []byte) map[string]any {
	document, _ := parseJSON(value).(map[string]any)
	return document
}

func toPrimary(key any) (string, error) {
	elements := Tuple{key}
	switch key := key.(type) {
	case Tuple:
		elements = key
	case []any:
		elements = key
	}
	if key == nil || len(elements) == 0 {
		return "", invalid("the key of a document must not be nil or an empty tuple")
	}
	return Pack(elements...)
}

func fromPrimary(primary string) any {
	elements, err := Unpack(primary)
	if err != nil { // after a raw write
		return []byte(primary)
	} else if len(elements) == 1 {
		if _, nested := elements[0].(Tuple); !nested {
			return elements[0]
		}
	}
	return elements
}

// toElement converts by the declared type, because JSON does not distinguish 1 from 1.0.
func toElement(kind FieldType, value any) (element any, ok bool) {
	switch value := value.(type) {
	case nil:
		return nil, true
	case string:
		if kind == TimeField && timeFormat.MatchString(value) {
			t, err := time.Parse(time.RFC3339, value)
			return t.UnixMicro(), err == nil && t.Year() > 0
		}
		return value, kind == StringField
	case bool:
		return value, kind == BooleanField
	case json.Number:
		number, err := value.Float64()
		if kind == IntegerField {
			return int64(number), number == math.Trunc(number) && math.Abs(number) <= integerMax && survives(value, number)
		} else if number == 0 {
			number = 0 // not -0
		}
		return number, kind == NumberField && err == nil
	}
	return nil, false
}

type index struct {
	ID     int64       `json:"id"`
	Name   string      `json:"name"`
	Fields [][2]string `json:"fields"`
	Unique bool        `json:"unique"`
	Ready  bool        `json:"ready"`

	collection string
	prefix     string // also the key of the backfill's position
}

type entry struct {
	key     string // empty for no entry
	primary string // the packed key of its document, and the entry's value
	unique  bool
	index   *index
}

func (x *index) errorf(s Status, reason, format string, args ...any) error {
	e := errorf(s, "index %q of collection %q: %s", x.Name, x.collection, fmt.Sprintf(format, args...))
	e.Reason, e.Field = reason, x.Name
	return e
}

// key returns the common prefix of the entries whose first fields have these parsed JSON values, and
// whether only one entry can have them.
func (x *index) key(values []any, primary string) (key string, unique bool, err error) {
	if len(values) > len(x.Fields) {
		return "", false, x.errorf(ErrInvalidArgument, "", "it has %d fields, which is too few for these values and bounds", len(x.Fields))
	}
	key, unique = x.prefix, x.Unique && len(values) == len(x.Fields)
	for i, value := range values {
		path, kind, whose := x.Fields[i][0], FieldType(x.Fields[i][1]), ""
		element, ok := toElement(kind, value)
		number, isNumber := element.(float64)
		if inexact := ok && isNumber && math.Abs(number) > integerMax && !survives(value.(json.Number), number); inexact || !ok {
			if primary != "" {
				whose = fmt.Sprintf(" of document %v", fromPrimary(primary))
			}
			text, _ := encodeJSON(value)
			if inexact {
				return "", false, x.errorf(ErrInvalidArgument, "INEXACT_NUMBER",
					"%q%s is %.60s, which a number index would round; store it as a string", path, whose, text)
			}
			return "", false, x.errorf(ErrInvalidArgument, "WRONG_TYPE", "%q%s must be %s, not %.60s", path, whose, expectedTypes[kind], text)
		}
		key, unique = key+MustPack(element), unique && value != nil
	}
	return key, unique, nil
}

// entry returns the zero entry for a nil document, and with an error.
func (x *index) entry(document map[string]any, primary string) (entry, error) {
	values := make([]any, len(x.Fields))
	for i, field := range x.Fields {
		values[i] = document
		for _, name := range strings.Split(field[0], ".") {
			if _, isArray := values[i].([]any); !isArray { // An array stays, and fits no type.
				object, _ := values[i].(map[string]any)
				values[i] = object[name]
			}
		}
	}
	key, unique, err := x.key(values, primary)
	if !unique {
		key += primary
	}
	if err != nil || document == nil {
		return entry{}, err
	} else if len(key) >= keyBytesMax {
		return entry{}, x.errorf(ErrInvalidArgument, "TOO_LONG", "the entry of document %.60s would exceed %d bytes",
			fmt.Sprint(fromPrimary(primary)), keyBytesMax-1)
	}
	return entry{key, primary, unique, x}, nil
}

// bounds takes a query whose values are parsed JSON.
func (x *index) bounds(q Query) (low, high string, err error) {
	if _, unique, err := x.key(q.Values, ""); err == nil && !unique && x.Unique && len(q.Values) == len(x.Fields) {
		return "", "", x.errorf(ErrInvalidArgument, "WRONG_TYPE", "nil is not a unique value, and would match every document that lacks one")
	}
	bound := func(value any, otherwise string) string {
		values := q.Values
		if value != nil {
			values, otherwise = append(append([]any{}, values...), value), ""
		}
		key, _, failure := x.key(values, "")
		if key += otherwise; failure != nil {
			err = failure
		} else if len(key) > keyBytesMax { // All entries are shorter.
			key = key[:keyBytesMax]
		}
		return key
	}
	if low, high = bound(q.Start, ""), bound(q.End, "\xff"); q.End != nil {
		low = bound(q.Start, "\x01") // A bound excludes null.
	}
	if err != nil || q.After == "" {
		return low, high, err
	}
	decoded, err := hex.DecodeString(q.After)
	switch cursor := string(decoded); {
	case err != nil || !strings.HasPrefix(cursor, x.prefix) || len(cursor) >= keyBytesMax:
		err = x.errorf(ErrInvalidArgument, "", "After is not the cursor of one of its documents")
	case q.Reverse && cursor < high:
		high = cursor
	case !q.Reverse && cursor >= low:
		low = successor(cursor)
	}
	return low, high, err
}

// schema has the indexes of a collection, as one read saw them.
type schema struct {
	Format  int      `json:"format"`
	Next    int64    `json:"next"`
	Indexes []*index `json:"indexes"`
	Dropped []int64  `json:"dropped"` // the IDs of indexes that may still have entries

	collection string
	stored     []byte
}

func parseSchema(collection string, stored []byte) (*schema, error) {
	s := &schema{Next: 1, Indexes: []*index{}, Dropped: []int64{}, collection: collection, stored: stored}
	if stored == nil {
		s.Format = schemaFormat
	} else if json.Unmarshal(stored, s) != nil || s.Format != schemaFormat {
		return nil, errorf(ErrNotSupported, "the schema of collection %q needs a newer client, or a raw write has replaced it", collection)
	}
	for _, x := range s.Indexes {
		x.collection, x.prefix = collection, MustPack(collection, "index", x.ID)
	}
	return s, nil
}

func (s *schema) named(name string) *index {
	for _, x := range s.Indexes {
		if x.Name == name {
			return x
		}
	}
	return nil
}

func (s *schema) usable(name string) (*index, error) {
	x := s.named(name)
	if x == nil {
		return nil, errorf(ErrNotFound, "collection %q has no index %q; create it with CreateIndex", s.collection, name)
	} else if !x.Ready {
		return nil, x.errorf(ErrFailedPrecondition, "INDEX_INCOMPLETE", "it is still being built; CreateIndex waits for that, or resumes it")
	}
	return x, nil
}

// entries returns one entry per index, and the first error.
func (s *schema) entries(document map[string]any, primary string) (entries []entry, first error) {
	for _, x := range s.Indexes {
		e, err := x.entry(document, primary)
		if entries = append(entries, e); first == nil {
			first = err
		}
	}
	return entries, first
}
