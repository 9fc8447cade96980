// SPDX-License-Identifier: Apache-2.0

// Converts values to and from JSON. Where encoding/json would silently change one, these fail.

package lightcone

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"
)

// encodeJSON leaves <, > and & as they are, like the other clients.
func encodeJSON(v any) ([]byte, *Error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		return nil, wrap(ErrInvalidArgument, err)
	}
	return bytes.TrimSuffix(text.Bytes(), []byte("\n")), checkStrings(v, text.Bytes())
}

// checkStrings fails if the encoder has replaced bytes of v that are not UTF-8. It escapes only those.
func checkStrings(v any, encoded []byte) *Error {
	if bytes.Contains(encoded, []byte(`\ufffd`)) && hasInvalidString(reflect.ValueOf(v)) {
		return invalid("the value cannot be stored as JSON: it contains a string that is not UTF-8; use a []byte")
	}
	return nil
}

// hasInvalidString visits only what the encoder has visited, so it meets no cycle.
func hasInvalidString(v reflect.Value) (found bool) {
	if !v.IsValid() || reflect.PointerTo(v.Type()).Implements(marshalerType) || reflect.PointerTo(v.Type()).Implements(textMarshalerType) {
		return false
	}
	switch v.Kind() {
	case reflect.String:
		return !utf8.ValidString(v.String())
	case reflect.Pointer, reflect.Interface:
		return hasInvalidString(v.Elem())
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && !found; i++ {
			found = hasInvalidString(v.Index(i))
		}
	case reflect.Map:
		for it := v.MapRange(); !found && it.Next(); {
			found = hasInvalidString(it.Key()) || hasInvalidString(it.Value())
		}
	case reflect.Struct:
		for i := 0; i < v.NumField() && !found; i++ {
			field := v.Type().Field(i)
			found = (field.IsExported() || field.Anonymous) && field.Tag.Get("json") != "-" && hasInvalidString(v.Field(i))
		}
	}
	return found
}

var (
	marshalerType     = reflect.TypeOf((*json.Marshaler)(nil)).Elem()
	textMarshalerType = reflect.TypeOf((*encoding.TextMarshaler)(nil)).Elem()
)

// parseJSON returns nil for anything that is not JSON. Numbers stay text, so that none is out of range.
func parseJSON(text []byte) (v any) {
	if utf8.Valid(text) && json.Valid(text) {
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		_ = decoder.Decode(&v)
	}
	return v
}

// decodeJSON fails instead of rounding a number to a float64, taking null for a zero value, or
// replacing text that is not Unicode.
func decodeJSON(text []byte, v any) error {
	if !utf8.Valid(text) {
		return errors.New("it is not UTF-8")
	} else if err := json.Unmarshal(text, v); err != nil {
		return err
	} else if mayRound(text) || bytes.Contains(text, []byte("null")) || mayHaveSurrogate(text) {
		return checkUnchanged(text, v)
	}
	return nil
}

// checkLossless fails if decoding a document into a T and encoding it again would lose part of it.
// A document that a T cannot hold at all passes, because no T can have come from it.
func checkLossless[T any](text []byte) error {
	v := new(T)
	if json.Unmarshal(text, v) != nil {
		return nil
	}
	again, err := json.Marshal(v)
	if err != nil { // It cannot be stored again, so there is nothing to compare.
		return nil
	}
	empty, err := leftOut("value", parseJSON(text), parseJSON(again))
	if err != nil {
		return err
	} else if empty != nil { // Omitting an empty value loses nothing, provided that a T has the field.
		part, _ := json.Marshal(empty)
		decoder := json.NewDecoder(bytes.NewReader(part))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(new(T)); err != nil && json.Unmarshal(part, new(T)) == nil {
			return err
		}
	}
	return checkUnchanged(text, v)
}

// leftOut returns the part of a parsed value that another lacks, or nil. It fails if that part has
// anything but empty values.
func leftOut(field string, before, after any) (any, error) {
	switch before := before.(type) {
	case []any:
		now, _ := after.([]any)
		var part []any
		for i, item := range before {
			var kept any
			if i < len(now) {
				kept = now[i]
			}
			if missing, err := leftOut(field, item, kept); err != nil {
				return nil, err
			} else if missing != nil {
				part = append(part, missing)
			}
		}
		if len(part) > 0 {
			return part, nil
		}
	case map[string]any:
		now, _ := after.(map[string]any)
		part := map[string]any{}
		for name, member := range before {
			if missing, err := leftOut(name, member, memberOf(now, name)); err != nil {
				return nil, err
			} else if missing != nil {
				part[name] = missing
			}
		}
		if len(part) > 0 {
			return part, nil
		}
	default:
		number, isNumber := before.(json.Number)
		isEmpty := before == nil || before == false || before == "" || isNumber && normalize(string(number)) == "0"
		if after == nil && !isEmpty {
			return nil, fmt.Errorf("%.60q would be dropped", field)
		}
	}
	if after == nil {
		return before, nil
	}
	return nil, nil
}

// mayRound reports whether the text may have a number of 16 or more digits, or with a long exponent.
func mayRound(text []byte) bool {
	run, limit := 0, 16
	for _, c := range text {
		switch {
		case c >= '0' && c <= '9' || c == '.':
			if run++; run == limit {
				return true
			}
		case (c == 'e' || c == 'E') && run > 0:
			run, limit = 0, 3
		case c != '+' && c != '-' || run > 0:
			run, limit = 0, 16
		}
	}
	return false
}

func mayHaveSurrogate(text []byte) bool {
	return bytes.Contains(text, []byte(`\ud`)) || bytes.Contains(text, []byte(`\uD`))
}

// countReplacements counts U+FFFD, which the decoder puts in place of an unpaired surrogate.
func countReplacements(text []byte) int {
	return bytes.Count(text, []byte("\ufffd")) + bytes.Count(bytes.ToLower(text), []byte(`\ufffd`))
}

// checkUnchanged fails if v, which was decoded from the text, would be encoded with other values.
func checkUnchanged(text []byte, v any) error {
	again, err := json.Marshal(v)
	if err != nil { // It cannot be stored again, so there is nothing to compare.
		return nil
	} else if mayHaveSurrogate(text) && countReplacements(again) > countReplacements(text) {
		return errors.New("an unpaired surrogate would be replaced; decode it into a json.RawMessage")
	}
	return compareValues("value", parseJSON(text), parseJSON(again))
}

// compareValues compares the numbers and nulls that have the same place in two parsed values.
// A null may be left out, because a missing field counts as null.
func compareValues(field string, before, after any) (err error) {
	switch before := before.(type) {
	case nil:
		if after != nil {
			return fmt.Errorf("the null in %.60q would become a value; use a pointer, or omitempty", field)
		}
	case json.Number:
		if now, ok := after.(json.Number); ok && normalize(string(now)) != normalize(string(before)) {
			return fmt.Errorf("%.60s would be rounded; decode it into an int64 or a json.Number", before)
		}
	case []any:
		now, _ := after.([]any)
		for i := 0; i < len(before) && i < len(now) && err == nil; i++ {
			err = compareValues(field, before[i], now[i])
		}
	case map[string]any:
		now, _ := after.(map[string]any)
		for name, value := range before {
			if err = compareValues(name, value, memberOf(now, name)); err != nil {
				break
			}
		}
	}
	return err
}

// memberOf prefers the exact name, but ignores case like encoding/json.
func memberOf(object map[string]any, name string) any {
	if value, ok := object[name]; ok {
		return value
	}
	for other, value := range object {
		if strings.EqualFold(other, name) {
			return value
		}
	}
	return nil
}

// normalize returns the same text for all spellings of a magnitude.
func normalize(number string) string {
	mantissa, exponent, _ := strings.Cut(strings.ToLower(strings.TrimPrefix(number, "-")), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	if digits == "" {
		return "0"
	}
	power, _ := strconv.ParseInt(exponent, 10, 32) // 0 if there is none, and saturated if it is huge
	return fmt.Sprintf("%se%d", strings.TrimRight(digits, "0"), power+int64(len(digits)-len(fraction)))
}
