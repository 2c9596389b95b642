//go:build go1.21

package probe

// What stands in place of an access to memory: `x.y` becomes `(*Read(&x.y, 7))`.

import (
	"reflect"
	"unsafe"
)

// Read returns its argument, as do the next three.
func Read[T any](variable *T, site Site) *T {
	access(unsafe.Pointer(variable), unsafe.Sizeof(*variable), site, reading)
	return variable
}

func Write[T any](variable *T, site Site) *T {
	access(unsafe.Pointer(variable), unsafe.Sizeof(*variable), site, writing)
	return variable
}

// Atomic stands around the address in a call of sync/atomic.
func Atomic[T any](variable *T, site Site, isLoad bool) *T {
	how := atomically | writing
	if isLoad {
		how = atomically | reading
	}
	access(unsafe.Pointer(variable), unsafe.Sizeof(*variable), site, how)
	return variable
}

// ReadMap counts the whole map as one variable, at the start of its header. So does a channel, which
// a send reads and close writes.
func ReadMap[M any](entries M, site Site) M {
	access(*(*unsafe.Pointer)(unsafe.Pointer(&entries)), 1, site, reading)
	return entries
}

func WriteMap[M any](entries M, site Site) M {
	access(*(*unsafe.Pointer)(unsafe.Pointer(&entries)), 1, site, writing)
	return entries
}

// Target is the first argument of append or copy.
type Target[S ~[]E, E any] struct{ slice S }

// Slice settles the type of the elements before the other arguments are seen.
func Slice[S ~[]E, E any](slice S) Target[S, E] { return Target[S, E]{slice} }

func (to Target[S, E]) Append(site Site, more ...E) S {
	accessElements(more, site, reading)
	result := append(to.slice, more...)
	accessElements(result[len(to.slice):], site, writing)
	return result
}

func (to Target[S, E]) Copy(site Site, from []E) int {
	count := copy(to.slice, from)
	accessElements(from[:count], site, reading)
	accessElements(to.slice[:count], site, writing)
	return count
}

// ReadElements stands around a slice that becomes a string.
func ReadElements[S ~[]E, E any](slice S, site Site) S {
	accessElements(slice, site, reading)
	return slice
}

func accessElements[E any](elements []E, site Site, how use) {
	if len(elements) > 0 {
		access(unsafe.Pointer(&elements[0]), uintptr(len(elements))*unsafe.Sizeof(elements[0]), site, how)
	}
}

// Of a longer slice, an encoder seems to read only this many elements at each end.
const encodedElements = 4

// Of a map, it seems to read this many values. That is enough for a map of shards.
const encodedValues = 16

// Encoding reads what gob reads of a value.
func Encoding(value reflect.Value, site Site) {
	if site != 0 {
		encode(value, site, 12)
	}
}

func encode(value reflect.Value, site Site, depth int) {
	kind := value.Kind()
	if value.CanAddr() && kind != reflect.Struct && kind != reflect.Array {
		access(value.Addr().UnsafePointer(), value.Type().Size(), site, reading)
	}
	if depth == 0 {
		return
	}
	switch kind {
	case reflect.Pointer, reflect.Interface:
		encode(value.Elem(), site, depth-1)
	case reflect.Map:
		access(value.UnsafePointer(), 1, site, reading)
		if isPlain(value.Type().Elem()) {
			return
		}
		for i, pair := 0, value.MapRange(); i < encodedValues && pair.Next(); i++ {
			encode(pair.Value(), site, depth-1)
		}
	case reflect.Struct:
		for i := 0; i < value.NumField(); i++ {
			if field := value.Field(i); field.CanInterface() {
				encode(field, site, depth-1)
			}
		}
	case reflect.Slice, reflect.Array:
		for i, count := 0, value.Len(); i < count; i++ {
			if i == encodedElements {
				i = max(i, count-encodedElements)
			}
			encode(value.Index(i), site, depth-1)
		}
	}
}

// Decoding writes the exported fields of the struct to which the pointer points.
func Decoding(pointer reflect.Value, site Site) {
	value := pointer.Elem()
	if site == 0 || value.Kind() != reflect.Struct {
		return
	}
	for i := 0; i < value.NumField(); i++ {
		// gob does not send a zero, and so leaves such a field alone.
		if field := value.Field(i); field.CanSet() && !field.IsZero() {
			access(field.Addr().UnsafePointer(), field.Type().Size(), site, writing)
		}
	}
}

var (
	savingSites = map[Site]Site{}
	savedState  = new(uint64)
)

// Saving counts a save at this site as a write. Of two saves without an order, the one with the older
// state can come last.
func Saving(caller Site) {
	if caller == 0 {
		return
	}
	enter(nil)
	site, isKnown := savingSites[caller]
	if !isKnown {
		site, sites = Site(len(sites)), append(sites, sites[caller]+"persister")
		savingSites[caller] = site
	}
	leave()
	Write(savedState, site)
}
