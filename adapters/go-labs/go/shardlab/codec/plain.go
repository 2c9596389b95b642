//go:build go1.21

package codec

// Plain values: integers, booleans and strings, and structs, slices, arrays and maps of plain
// values. An interface is plain if it has nothing, an int, a string or a plain struct.

import (
	"bytes"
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
	// The fields of a struct, the key and the element of a map, or another element.
	parts []layout
	of    reflect.Type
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
	form := &layout{kind: of.Kind(), size: of.Size(), of: of}
	var parts []reflect.StructField
	switch kind := of.Kind(); {
	case kind == reflect.Slice && of.Elem().Kind() == reflect.Uint8:
		// Both begin with a pointer and a length.
		form.kind = reflect.String
	case kind == reflect.Array && of.Elem().Kind() == reflect.Pointer:
		// Gob cannot encode its zero, which would give its definition.
		return nil
	case kind == reflect.Map:
		parts = append(parts, reflect.StructField{Type: of.Key()}, reflect.StructField{Type: of.Elem()})
	case kind == reflect.Slice, kind == reflect.Array && of.Len() > 0, kind == reflect.Pointer && of.Elem().Kind() == reflect.Struct:
		parts = append(parts, reflect.StructField{Type: of.Elem()})
	case kind == reflect.Struct:
		for i := 0; i < of.NumField(); i++ {
			parts = append(parts, of.Field(i))
		}
	case reflect.Int <= kind && kind <= reflect.Uint64:
	case kind == reflect.Bool, kind == reflect.String, kind == reflect.Interface && of.NumMethod() == 0:
	default:
		return nil
	}
	for _, part := range parts {
		inner := layoutOf(part.Type)
		if inner == nil || !part.IsExported() || len(parts) > 127 {
			return nil
		}
		form.parts = append(form.parts, layout{inner.kind, inner.size, part.Offset, inner.parts, inner.of})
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
	case reflect.Int8, reflect.Int16:
		return appendNumber(out, signed(reflect.NewAt(form.of, at).Elem().Int()))
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32:
		return appendNumber(out, reflect.NewAt(form.of, at).Elem().Uint())
	case reflect.Map:
		return form.appendPairs(out, reflect.NewAt(form.of, at).Elem())
	case reflect.Array:
		return form.parts[0].appendElements(out, at, form.of.Len())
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
	return form.parts[0].appendElements(out, *(*unsafe.Pointer)(at), len(*(*[]byte)(at)))
}

func (form *layout) appendPairs(out []byte, pairs reflect.Value) []byte {
	out = appendNumber(out, uint64(pairs.Len()))
	key, element := reflect.New(form.of.Key()), reflect.New(form.of.Elem())
	for pair := pairs.MapRange(); out != nil && pair.Next(); {
		key.Elem().SetIterKey(pair)
		element.Elem().SetIterValue(pair)
		if out = form.parts[0].append(out, key.UnsafePointer()); out != nil {
			out = form.parts[1].append(out, element.UnsafePointer())
		}
	}
	return out
}

func (element *layout) appendElements(out []byte, first unsafe.Pointer, count int) []byte {
	out = appendNumber(out, uint64(count))
	for i := 0; i < count && out != nil; i++ {
		out = element.append(out, unsafe.Add(first, uintptr(i)*element.size))
	}
	return out
}

// Each field follows its distance from the field before. A zero is left out, unless it is a struct
// or an empty map.
func (form *layout) appendFields(out []byte, at unsafe.Pointer) []byte {
	last := -1
	for i := range form.parts {
		field, start := &form.parts[i], len(out)
		address, isReference := unsafe.Add(at, field.offset), field.kind == reflect.Pointer || field.kind == reflect.Map
		if isReference && *(*unsafe.Pointer)(address) == nil {
			continue
		}
		if out = field.append(append(out, byte(i-last)), address); out == nil {
			return nil
		}
		if out[start+1] == 0 && field.kind != reflect.Struct && !isReference {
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
	inner := concreteOf(value)
	if inner == nil {
		return nil
	}
	if inner.definedIn != open.sent {
		inner.id = define(inner.form.of)
		inner.definedIn = open.sent
	}
	// An interface holds the address of its value, unless that value is one pointer.
	at := (*[2]unsafe.Pointer)(unsafe.Pointer(&value))[1]
	if inner.of.Kind() == reflect.Struct && inner.form.size == unsafe.Sizeof(at) {
		copied := reflect.New(inner.of)
		copied.Elem().Set(reflect.ValueOf(value))
		at = copied.UnsafePointer()
	}
	out = appendNumber(appendString(out, inner.name), inner.id)
	start := len(out)
	if at == nil {
		return nil
	} else if out = inner.form.appendFields(out, at); out == nil {
		return nil
	}
	return withLength(out, start)
}

// A concrete is a plain struct in an interface, or a pointer to one.
type concrete struct {
	of   reflect.Type
	form *layout
	// Under which it is registered.
	name string
	// A history that has the struct, with this id.
	definedIn *history
	id        uint64
}

var concretes []*concrete

// concreteOf returns nil for any other value, and for one whose type is not registered.
func concreteOf(value any) *concrete {
	of := reflect.TypeOf(value)
	for _, known := range concretes {
		if known.of == of {
			return known
		}
	}
	var stream bytes.Buffer
	form, held := layoutOf(of), value
	if form != nil && form.kind == reflect.Pointer {
		form = &form.parts[0]
	}
	if form == nil || form.kind != reflect.Struct || gob.NewEncoder(&stream).Encode(&held) != nil {
		return nil
	}
	// The stream begins with a length, the id of interfaces, a zero, and the name.
	_, rest := number(stream.Bytes())
	length, name := number(rest[2:])
	concretes = append(concretes, &concrete{of: of, form: form, name: string(name[:length])})
	return concretes[len(concretes)-1]
}

func appendString(out []byte, text string) []byte {
	return append(appendNumber(out, uint64(len(text))), text...)
}

// withLength inserts the length of the bytes from start on before them.
func withLength(out []byte, start int) []byte {
	if length := len(out) - start; length < 128 {
		out = append(out, 0)
		copy(out[start+1:], out[start:])
		out[start] = byte(length)
		return out
	}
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
