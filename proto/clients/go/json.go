package ringside

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

func encode(value any) json.RawMessage {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // would count six bytes for each < toward the limits
	must(encoder.Encode(value))
	checkLossless(reflect.ValueOf(value))
	return bytes.TrimSpace(text.Bytes())
}

var jsonMarshaler, textMarshaler = reflect.TypeFor[json.Marshaler](), reflect.TypeFor[encoding.TextMarshaler]()

// checkLossless refuses what encoding/json silently damages: it drops unexported fields, and replaces invalid UTF-8.
func checkLossless(value reflect.Value) {
	if !value.IsValid() {
		return
	}
	methods := value.Type()
	if value.CanAddr() && value.Kind() != reflect.Pointer && value.Kind() != reflect.Interface {
		methods = reflect.PointerTo(methods)
	}
	if methods.Implements(jsonMarshaler) || methods.Implements(textMarshaler) {
		return
	}
	switch value.Kind() {
	case reflect.String:
		if !utf8.ValidString(value.String()) {
			refuse("a string that is not UTF-8 would not survive as JSON; use a []byte")
		}
	case reflect.Pointer, reflect.Interface:
		checkLossless(value.Elem())
	case reflect.Slice, reflect.Array:
		for index := 0; index < value.Len() && value.Type().Elem().Kind() != reflect.Uint8; index++ {
			checkLossless(value.Index(index))
		}
	case reflect.Map:
		for each := value.MapRange(); each.Next(); {
			checkLossless(each.Key())
			checkLossless(each.Value())
		}
	case reflect.Struct:
		for index := 0; index < value.NumField(); index++ {
			field, member := value.Type().Field(index), value.Field(index)
			switch {
			case field.Tag.Get("json") == "-":
			case field.IsExported() || field.Anonymous && reflect.Indirect(member).Kind() == reflect.Struct:
				checkLossless(member)
			case !member.IsZero():
				refuse(`the field %s of %s would not survive as JSON; export it, or tag it with json:"-"`, field.Name, value.Type())
			}
		}
	}
}

// decode is json.Unmarshal, except that an `any` gets a json.Number where a float64 would round.
func decode(text []byte, into any) error {
	if !json.Valid(text) {
		return json.Unmarshal(text, into) // for its error, because a Decoder ignores whatever follows the value
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	err := decoder.Decode(into)
	useFloats(reflect.ValueOf(into))
	return err
}

func useFloats(value reflect.Value) {
	switch value.Kind() {
	case reflect.Interface:
		if inner := value.Elem(); !value.CanSet() || !inner.IsValid() || inner.Type() != reflect.TypeFor[json.Number]() {
			useFloats(inner)
		} else if number, ok := exactFloat(inner.String()); ok && value.NumMethod() == 0 {
			value.Set(reflect.ValueOf(number))
		}
	case reflect.Pointer:
		useFloats(value.Elem())
	case reflect.Slice, reflect.Array:
		for index := 0; index < value.Len() && value.Type().Elem().Kind() != reflect.Uint8; index++ {
			useFloats(value.Index(index))
		}
	case reflect.Map:
		for each := value.MapRange(); value.CanInterface() && each.Next(); {
			element := reflect.New(value.Type().Elem()).Elem() // those in a map cannot be set
			element.Set(each.Value())
			useFloats(element)
			value.SetMapIndex(each.Key(), element)
		}
	case reflect.Struct:
		for index := 0; index < value.NumField(); index++ {
			if field := value.Type().Field(index); field.IsExported() && field.Tag.Get("json") != "-" || field.Anonymous {
				useFloats(value.Field(index))
			}
		}
	}
}

func exactFloat(digits string) (float64, bool) {
	number, err := strconv.ParseFloat(digits, 64)
	if !strings.ContainsAny(digits, ".eE") {
		return number, -1<<53 < number && number < 1<<53
	}
	isSpelling := func(precision int) bool {
		return significant(strconv.FormatFloat(number, 'e', precision, 64)) == significant(digits)
	}
	return number, err == nil && (isSpelling(-1) || isSpelling(16))
}

// significant returns a number's digits without its sign, point, exponent and outer zeros.
func significant(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}

// tree decodes valid JSON without a type, and keeps the digits of every number.
func tree(text []byte) (value any) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	must(decoder.Decode(&value))
	return value
}

// ascii encodes a value for a header. App servers disagree about the encoding of any other character.
func ascii(value any) string {
	text := encode(value)
	var escaped strings.Builder
	escaped.Grow(len(text))
	start := 0
	for index, character := range string(text) {
		if character > '~' {
			escaped.Write(text[start:index])
			for _, unit := range utf16.Encode([]rune{character}) {
				fmt.Fprintf(&escaped, `\u%04x`, unit)
			}
			_, size := utf8.DecodeRune(text[index:])
			start = index + size
		}
	}
	escaped.Write(text[start:])
	return escaped.String()
}

func rawJSON(text string) json.RawMessage {
	if text == "" {
		return nil
	}
	return json.RawMessage(text)
}
