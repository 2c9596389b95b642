//go:build go1.21

package probe

// Reports each new value of the fields of some structs, with the site that has written it.
//
// This happens in every run, recorded or not, so that events have the same numbers in both.

import (
	"reflect"
	"strconv"
	"unsafe"
)

const (
	// Of a longer slice, only the length and the last element are shown.
	shownElements = 9
	shownLetters  = 40
	// The same for an array. The course has up to 12 shards.
	shownOfArray = 16
	// A loop that changes a field must not push the earlier events out of a recording.
	mostReports = 50_000
)

type field struct {
	name string
	of   reflect.Type
	// The field lies at this offset from the pointer that base holds.
	base   *unsafe.Pointer
	offset uintptr
	size   uintptr
	// For a slice.
	elementSize uintptr
	isMap       bool
	checksum    uint64
	site        Site
	shown       string
	// The last site that has written to it, and the number of that write.
	lastSite  Site
	lastWrite uint64
	// Whether a goroutine other than the applier has written to it.
	hasOtherWriter bool
}

type sliceHeader struct {
	data   unsafe.Pointer
	length uintptr
}

var (
	fields     []field
	roots      []reflect.Value
	writes     uint64
	hasWrites  bool
	reports    int
	reportText []byte
)

// FollowFields begins the reports for the struct to which root points.
func FollowFields(root any) {
	value := reflect.ValueOf(root)
	if !isOn || value.Kind() != reflect.Pointer || value.Elem().Kind() != reflect.Struct {
		return
	}
	base, of := value.UnsafePointer(), value.Elem().Type()
	found := fieldsOf(of, of.Name(), &base, 0, true)
	enter(nil)
	fields, roots, hasWrites = append(fields, found...), append(roots, value), true
	leave()
	ReportFields()
}

// fieldsOf includes the structs of the same package, and one level of pointers to them.
func fieldsOf(of reflect.Type, name string, base *unsafe.Pointer, start uintptr, isRoot bool) (all []field) {
	for i := 0; i < of.NumField(); i++ {
		part := of.Field(i)
		it := field{name: name + "." + part.Name, of: part.Type, base: base, offset: start + part.Offset}
		all = append(all, it.parts(of, isRoot)...)
	}
	return all
}

// parts returns what is followed of a field of the struct owner.
func (f field) parts(owner reflect.Type, isRoot bool) (all []field) {
	isOwn := func(it reflect.Type) bool {
		return it.Kind() == reflect.Struct && (it.PkgPath() == owner.PkgPath() || it.Name() == "")
	}
	f.size = f.of.Size()
	switch kind := f.of.Kind(); {
	case isOwn(f.of):
		return fieldsOf(f.of, f.name, f.base, f.offset, isRoot)
	case kind == reflect.Pointer && isOwn(f.of.Elem()) && f.of.Elem() != owner && isRoot:
		return fieldsOf(f.of.Elem(), f.name, (*unsafe.Pointer)(f.address()), 0, false)
	case kind == reflect.Slice && (isPlain(f.of.Elem()) || isOwn(pointee(f.of.Elem()))):
		f.elementSize = f.of.Elem().Size()
		return []field{f}
	case kind == reflect.Array && !isPlain(f.of.Elem()):
		for i := 0; i < min(f.of.Len(), shownOfArray); i++ {
			name, offset := f.name+"["+strconv.Itoa(i)+"]", f.offset+uintptr(i)*f.of.Elem().Size()
			element := field{name: name, of: f.of.Elem(), base: f.base, offset: offset}
			all = append(all, element.parts(owner, isRoot)...)
		}
	case kind == reflect.Map || kind == reflect.Array || isPlain(f.of):
		f.isMap = kind == reflect.Map
		return []field{f}
	}
	return all
}

func pointee(of reflect.Type) reflect.Type {
	if of.Kind() == reflect.Pointer {
		return of.Elem()
	}
	return of
}

func isPlain(of reflect.Type) bool {
	kind := of.Kind()
	return reflect.Bool <= kind && kind <= reflect.Uint64 || kind == reflect.String
}

func (f *field) address() unsafe.Pointer {
	if *f.base == nil {
		return nil
	}
	return unsafe.Add(*f.base, f.offset)
}

// content is the memory to which the field refers: the elements of a slice, or the size of a map.
func (f *field) content(at unsafe.Pointer) (unsafe.Pointer, uintptr) {
	if f.elementSize > 0 {
		slice := (*sliceHeader)(at)
		return slice.data, slice.length * f.elementSize
	} else if f.isMap && *(*unsafe.Pointer)(at) != nil {
		return *(*unsafe.Pointer)(at), 8
	}
	return nil, 0
}

func noteFieldWrite(g *goroutine, from, end uint32, site Site) {
	hasWrites = true
	overlaps := func(start unsafe.Pointer, size uintptr) bool {
		return uintptr(start) < uintptr(end) && uintptr(from) < uintptr(start)+size
	}
	for i := range fields {
		f := &fields[i]
		at := f.address()
		if at != nil && (overlaps(at, f.size) || overlaps(f.content(at))) || overlaps(unsafe.Pointer(f.base), 8) {
			writes++
			f.site, f.lastSite, f.lastWrite = site, site, writes
			f.hasOtherWriter, hasApplied = f.hasOtherWriter || g != applier, hasApplied || g == applier
		}
	}
}

// mix adds the last bytes of some memory to a checksum.
func mix(sum uint64, start unsafe.Pointer, size, most uintptr) uint64 {
	at := size - min(size, most)
	for ; at+8 <= size; at += 8 {
		sum = (sum + *(*uint64)(unsafe.Add(start, at)) + 1) * 0x9e3779b97f4a7c15
	}
	for ; at < size; at++ {
		sum = (sum + uint64(*(*byte)(unsafe.Add(start, at))) + 1) * 0x9e3779b97f4a7c15
	}
	return sum
}

// ReportFields reports the fields that have changed since its last call.
func ReportFields() {
	if !hasWrites {
		return
	}
	enter(nil)
	hasWrites = false
	for i := range fields {
		f := &fields[i]
		if at := f.address(); at != nil {
			content, size := f.content(at)
			sum := mix(0, at, f.size, shownOfArray*unsafe.Sizeof(""))
			if sum = mix(sum, content, size, 8*shownElements); sum != f.checksum {
				f.checksum = sum
				f.report(at)
			}
		}
		f.site = 0
	}
	if reports >= mostReports {
		for i := range fields {
			text := []byte(fields[i].name + "\t(no longer followed)")
			reportField(0, unsafe.Pointer(&text[0]), uint32(len(text)))
		}
		fields = nil
	}
	leave()
}

func (f *field) report(at unsafe.Pointer) {
	reportText = append(append(reportText[:0], f.name...), '\t')
	reportText = appendValue(reportText, reflect.NewAt(f.of, at).Elem())
	if value := reportText[len(f.name)+1:]; string(value) != f.shown {
		f.shown = string(value)
		reports++
		reportField(f.site.Number(), unsafe.Pointer(&reportText[0]), uint32(len(reportText)))
	}
}

// appendValue calls no method of the value, because that could take a lock.
func appendValue(text []byte, value reflect.Value) []byte {
	counted := func(unit string) []byte { return append(strconv.AppendInt(text, int64(value.Len()), 10), unit...) }
	switch kind := value.Kind(); {
	case kind == reflect.Bool:
		return strconv.AppendBool(text, value.Bool())
	case value.CanInt():
		return strconv.AppendInt(text, value.Int(), 10)
	case value.CanUint():
		return strconv.AppendUint(text, value.Uint(), 10)
	case kind == reflect.String && value.Len() <= shownLetters:
		return strconv.AppendQuote(text, value.String())
	case kind == reflect.String, kind == reflect.Slice && value.Type().Elem().Kind() == reflect.Uint8:
		return counted(" bytes")
	case kind == reflect.Map:
		return counted(" keys")
	case kind == reflect.Array && value.Len() <= shownOfArray,
		kind == reflect.Slice && (value.Len() == 0 || value.Len() <= shownElements && isPlain(value.Type().Elem())):
		text = append(text, '[')
		for i := 0; i < value.Len(); i++ {
			text = appendValue(separated(text), value.Index(i))
		}
		return append(text, ']')
	case kind == reflect.Slice, kind == reflect.Array:
		return appendValue(append(counted(" long"), ", ending in "...), value.Index(value.Len()-1))
	case kind == reflect.Pointer && !value.IsNil():
		return appendValue(text, value.Elem())
	case kind == reflect.Struct:
		text = append(text, '{')
		for i := 0; i < value.NumField(); i++ {
			if part := value.Field(i); isPlain(part.Type()) {
				text = appendValue(append(append(separated(text), value.Type().Field(i).Name...), ':'), part)
			}
		}
		return append(text, '}')
	}
	return append(text, "nil"...)
}

func separated(text []byte) []byte {
	if last := text[len(text)-1]; last == '[' || last == '{' {
		return text
	}
	return append(text, ' ')
}
