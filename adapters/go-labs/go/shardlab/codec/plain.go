//go:build go1.21

package codec

// Plain values: integers, booleans and strings, and structs and slices of plain values. An
// interface is plain if it has nothing, an int or a string, as the commands of the tests do.

import (
	"encoding"
	"encoding/gob"
	"math/bits"
	"reflect"
	"slices"
	"unsafe"
)

// A layout says where the parts of a value are in memory. Reflection would be several times slower.
type layout struct {
	kind         reflect.Kind
	size, offset uintptr
	// The fields of a struct, or the element of a slice or a pointer.
	parts []layout
}

var layouts = map[reflect.Type]*layout{}

// layoutOf returns nil if the type is not plain.
func layoutOf(of reflect.Type) *layout {
	if known, isKnown := layouts[of]; isKnown {
		return known
	}
	layouts[of] = nil
	switch reflect.New(of).Interface().(type) {
	case gob.GobEncoder, encoding.BinaryMarshaler:
		return nil
	}
	form := &layout{kind: of.Kind(), size: of.Size()}
	var parts []reflect.StructField
	switch kind := of.Kind(); {
	case of == reflect.TypeOf([]byte{}):
		// Both begin with a pointer and a length.
		form.kind = reflect.String
	case kind == reflect.Slice, kind == reflect.Pointer && of.Elem().Kind() == reflect.Struct:
		parts = append(parts, reflect.StructField{Type: of.Elem()})
	case kind == reflect.Struct:
		for i := 0; i < of.NumField(); i++ {
			parts = append(parts, of.Field(i))
		}
	case kind == reflect.Int, kind == reflect.Int32, kind == reflect.Int64, kind == reflect.Uint64:
	case kind == reflect.Bool, kind == reflect.String, kind == reflect.Interface && of.NumMethod() == 0:
	default:
		return nil
	}
	for _, part := range parts {
		inner := layoutOf(part.Type)
		if inner == nil || !part.IsExported() || len(parts) > 127 {
			return nil
		}
		form.parts = append(form.parts, layout{inner.kind, inner.size, part.Offset, inner.parts})
	}
	layouts[of] = form
	return form
}

// append returns nil if the value is not plain.
func (form *layout) append(out []byte, at unsafe.Pointer) []byte {
	switch form.kind {
	case reflect.Bool:
		return append(out, *(*byte)(at))
	case reflect.Int:
		return appendNumber(out, signed(int64(*(*int)(at))))
	case reflect.Int32:
		return appendNumber(out, signed(int64(*(*int32)(at))))
	case reflect.Int64:
		return appendNumber(out, signed(*(*int64)(at)))
	case reflect.Uint64:
		return appendNumber(out, *(*uint64)(at))
	case reflect.String:
		return appendString(out, *(*string)(at))
	case reflect.Interface:
		return appendInterface(out, *(*any)(at))
	case reflect.Struct:
		return form.appendFields(out, at)
	case reflect.Pointer:
		if target := *(*unsafe.Pointer)(at); target != nil {
			return form.parts[0].appendFields(out, target)
		}
		return nil
	}
	element, first, count := &form.parts[0], *(*unsafe.Pointer)(at), len(*(*[]byte)(at))
	out = appendNumber(out, uint64(count))
	for i := 0; i < count && out != nil; i++ {
		out = element.append(out, unsafe.Add(first, uintptr(i)*element.size))
	}
	return out
}

// Each field follows its distance from the field before. A zero is left out, unless it is a struct.
func (form *layout) appendFields(out []byte, at unsafe.Pointer) []byte {
	last := -1
	for i := range form.parts {
		field, start := &form.parts[i], len(out)
		if out = field.append(append(out, byte(i-last)), unsafe.Add(at, field.offset)); out == nil {
			return nil
		}
		if out[start+1] == 0 && field.kind != reflect.Struct && field.kind != reflect.Pointer {
			out = out[:start]
		} else {
			last = i
		}
	}
	return append(out, 0)
}

// The name of the type, its id, the length of the rest, a zero, and the value.
func appendInterface(out []byte, value any) []byte {
	switch value := value.(type) {
	case nil:
		return append(out, 0)
	case int:
		length := len(out) + 5
		out = appendNumber(append(out, 3, 'i', 'n', 't', 4, 0, 0), signed(int64(value)))
		out[length] = byte(len(out) - length - 1)
		return out
	case string:
		out = append(appendString(out, "string"), 12)
		return withLength(appendString(append(out, 0), value), len(out))
	}
	return nil
}

func appendString(out []byte, text string) []byte {
	return append(appendNumber(out, uint64(len(text))), text...)
}

// withLength inserts the length of the bytes from start on before them.
func withLength(out []byte, start int) []byte {
	return slices.Insert(out, start, appendNumber(make([]byte, 0, 9), uint64(len(out)-start))...)
}

func signed(value int64) uint64 { return uint64(value<<1 ^ value>>63) }

func appendNumber(out []byte, value uint64) []byte {
	if value < 128 {
		return append(out, byte(value))
	}
	count := (bits.Len64(value) + 7) / 8
	for out = append(out, byte(-count)); count > 0; count-- {
		out = append(out, byte(value>>(8*count-8)))
	}
	return out
}
