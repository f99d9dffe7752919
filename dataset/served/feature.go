package served

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"

	"encoding/json/jsontext"
	"encoding/json/v2"
)

// Feature has the values of a feature as a request has sent them: one for all items, or a list with
// one for each. It does not know whether a ranker reads them as numbers or as categories.
//
// A value has a number, a text, both, or neither if it is missing. true and false have both, and so
// does a whole number with more digits than a float64 keeps.
type Feature struct {
	Numbers []float64 // with an element for each value; NaN: it has no number
	Texts   []string  // nil if no value has a text
	IsList  bool
}

// Value returns the value for the item at a place of the list.
func (f *Feature) Value(place int) (number float64, text string) {
	if !f.IsList {
		place = 0
	}
	if f.Texts != nil {
		text = f.Texts[place]
	}
	return f.Numbers[place], text
}

// Append adds a value.
func (f *Feature) Append(number float64, text string) {
	if text != "" && f.Texts == nil {
		f.Texts = make([]string, len(f.Numbers), max(cap(f.Numbers), len(f.Numbers)+1))
	}
	if f.Numbers = append(f.Numbers, number); f.Texts != nil {
		f.Texts = append(f.Texts, text)
	}
}

// MarshalJSON implements json.Marshaler.
func (f Feature) MarshalJSON() ([]byte, error) {
	values := make([]any, len(f.Numbers))
	for i := range values {
		switch number, text := f.Value(i); {
		case text != "" && math.IsNaN(number):
			values[i] = text
		case text != "":
			values[i] = jsontext.Value(text)
		case !math.IsNaN(number):
			values[i] = number
		}
	}
	if f.IsList {
		return json.Marshal(values)
	}
	return json.Marshal(values[0])
}

// UnmarshalJSON implements json.Unmarshaler. The decoder has checked the syntax.
func (f *Feature) UnmarshalJSON(text []byte) error {
	*f = Feature{IsList: text[0] == '['}
	if !f.IsList {
		return f.appendJSON(text)
	}
	inner := bytes.TrimSpace(text[1 : len(text)-1])
	if len(inner) == 0 {
		return nil
	}
	if bytes.IndexByte(inner, '"') >= 0 {
		return f.appendElements(text)
	}
	// Without texts, every comma ends a value, or else appendJSON refuses an inner list.
	f.Numbers = make([]float64, 0, 1+bytes.Count(inner, []byte(",")))
	for len(inner) > 0 {
		for inner[0] <= ' ' {
			inner = inner[1:]
		}
		number, length := scanShortDecimal(inner)
		if length > 0 && (length == len(inner) || inner[length] == ',') {
			f.Append(number, "")
		} else {
			value, _, _ := bytes.Cut(inner, []byte(","))
			if err := f.appendJSON(bytes.TrimSpace(value)); err != nil {
				return err
			}
			length = len(value)
		}
		inner = inner[min(length+1, len(inner)):]
	}
	return nil
}

func (f *Feature) appendElements(list []byte) error {
	d := jsontext.NewDecoder(bytes.NewBuffer(list), jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true))
	_, err := d.ReadToken()
	for err == nil && d.PeekKind() != ']' {
		var value jsontext.Value
		if value, err = d.ReadValue(); err == nil {
			err = f.appendJSON(value)
		}
	}
	return err
}

// ErrValue is the cause if JSON has no value of a feature.
var ErrValue = errors.New("want a number below 3e38, a text, or null for a missing value")

// exactDigits is the number of decimal digits that a float64 always keeps.
const exactDigits = 15

func (f *Feature) appendJSON(value []byte) error {
	switch value[0] {
	case '"':
		text, _ := jsontext.AppendUnquote(nil, value) // which replaces bytes that are no UTF-8
		f.Append(math.NaN(), string(text))
	case 'n':
		f.Append(math.NaN(), "")
	case 't':
		f.Append(1, "true")
	case 'f':
		f.Append(0, "false")
	default:
		number, err := strconv.ParseFloat(string(value), 64)
		if err != nil {
			return fmt.Errorf("has the value %.100s: %w", value, ErrValue)
		}
		var digits string
		if math.Abs(number) >= powersOfTen[exactDigits] && !bytes.ContainsAny(value, "eE") {
			digits = string(value)
		}
		f.Append(number, digits)
	}
	return nil
}

var powersOfTen = [exactDigits + 1]float64{1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15}

// scanShortDecimal parses a number such as -12.5 with up to exactDigits digits, several times
// faster than strconv. Such digits and their power of ten are exact, so one division rounds right.
// length is 0 unless the text begins with such a number.
func scanShortDecimal(text []byte) (x float64, length int) {
	isNegative := text[0] == '-'
	if isNegative {
		length++
	}
	var whole int64
	digits, decimals := 0, 0
	for ; length < len(text) && text[length]-'0' <= 9; length++ {
		digits++
		whole = 10*whole + int64(text[length]-'0')
	}
	if length < len(text) && text[length] == '.' {
		for length++; length < len(text) && text[length]-'0' <= 9; length++ {
			decimals++
			whole = 10*whole + int64(text[length]-'0')
		}
	}
	if digits == 0 || digits+decimals > exactDigits {
		return 0, 0
	}
	if x = float64(whole); decimals > 0 {
		x /= powersOfTen[decimals]
	}
	if isNegative {
		x = -x
	}
	return x, length
}
