//go:build go1.21

package probe

// Shows the whole state of the followed structs, and the locks that are held, after a run has ended.

import (
	"fmt"
	"path"
	"reflect"
	"sort"
	"strconv"
	"strings"
	"time"
	"unsafe"
)

// Of a larger collection, only the last elements are shown.
const inspectedElements = 50

// Whether the run has stopped at a mark, at which the state has been shown already.
var isAtMark bool

// Inspect tells the laboratory what a debugger would find. It takes no lock.
func Inspect() {
	for _, held := range holdings {
		reportHolder(held.site.Number(), held.id, uint32(addressOf(held.lock)))
	}
	if !isAtMark {
		showFields()
	}
}

// showFields prints values as Rust does, so that the laboratory can compare their parts.
func showFields() {
	for _, root := range roots {
		of := root.Elem().Type()
		module, _, _ := strings.Cut(of.PkgPath(), "/")
		for i := 0; i < of.NumField(); i++ {
			name := of.Name() + "." + of.Field(i).Name
			if !isShown(of.Field(i).Type) || isAtMark && !isReplicated(of, of.Field(i).Type, name) {
				continue
			}
			printer := statePrinter{module: module, seen: map[unsafe.Pointer]bool{}}
			for _, it := range roots {
				printer.seen[it.UnsafePointer()] = true
			}
			text := name + "\t" + printer.text(fieldOf(root.Elem(), i))
			reportState(lastWriter(name).Number(), unsafe.Pointer(unsafe.StringData(text)), uint32(len(text)))
		}
	}
}

// isShown leaves out functions and locks.
func isShown(of reflect.Type) bool {
	return of.Kind() != reflect.Func && pointee(of).PkgPath() != "sync"
}

func (f field) isPartOf(name string) bool {
	rest, isPart := strings.CutPrefix(f.name, name)
	return isPart && (rest == "" || rest[0] == '.' || rest[0] == '[')
}

// lastWriter is the last site that has assigned this field or one of its followed parts.
func lastWriter(name string) Site {
	var last field
	for _, it := range fields {
		if it.isPartOf(name) && it.lastWrite > last.lastWrite {
			last = it
		}
	}
	return last.lastSite
}

// fieldOf returns a field of a struct that can be used even if it is private.
func fieldOf(value reflect.Value, nth int) reflect.Value {
	if !value.CanAddr() {
		copied := reflect.New(value.Type()).Elem()
		copied.Set(value)
		value = copied
	}
	return reflect.NewAt(value.Field(nth).Type(), unsafe.Pointer(value.Field(nth).UnsafeAddr())).Elem()
}

// A statePrinter calls no method of the program, because that could take a lock.
type statePrinter struct {
	module string
	// The pointers that lead to the current value, and those of the roots.
	seen map[unsafe.Pointer]bool
}

func (p statePrinter) text(value reflect.Value) string {
	switch kind := value.Kind(); {
	case kind == reflect.Invalid:
		return "nil"
	case value.Type() == reflect.TypeOf(time.Duration(0)):
		return time.Duration(value.Int()).String()
	case value.Type() == reflect.TypeOf(time.Time{}) && !isAtMark:
		return timeText(value.Interface().(time.Time))
	case value.CanFloat():
		return fmt.Sprint(value.Float())
	case kind == reflect.String && isAtMark:
		return strconv.Quote(value.String())
	case isPlain(value.Type()), kind == reflect.Slice && value.Type().Elem().Kind() == reflect.Uint8:
		return string(appendValue(nil, value))
	case kind == reflect.Interface:
		return p.text(value.Elem())
	case kind == reflect.Slice, kind == reflect.Array:
		return listText("[", value.Len(), func(i int) string { return p.text(value.Index(i)) }, "]")
	case kind == reflect.Struct:
		return p.structText(value)
	case kind != reflect.Pointer && kind != reflect.Map && kind != reflect.Chan:
		return value.Type().String()
	case value.IsNil():
		return "nil"
	case kind == reflect.Chan:
		return fmt.Sprintf("chan(%d of %d)", value.Len(), value.Cap())
	case p.seen[value.UnsafePointer()]:
		return value.Type().String()
	}
	p.seen[value.UnsafePointer()] = true
	defer delete(p.seen, value.UnsafePointer())
	if value.Kind() == reflect.Map {
		return p.mapText(value)
	}
	return p.text(value.Elem())
}

func (p statePrinter) structText(value reflect.Value) string {
	of := value.Type()
	module, _, _ := strings.Cut(of.PkgPath(), "/")
	if inner, has := of.FieldByName("v"); has && of.PkgPath() == "sync/atomic" {
		return p.text(fieldOf(value, inner.Index[0]))
	} else if name := path.Base(of.PkgPath()); module != "" && module != p.module || name == "labrpc" || name == "tester1" || of.Name() == "Persister" {
		return of.String()
	}
	var parts []string
	for i := 0; i < of.NumField(); i++ {
		if isShown(of.Field(i).Type) {
			parts = append(parts, of.Field(i).Name+": "+p.text(fieldOf(value, i)))
		}
	}
	name := of.Name()
	if name == "" {
		name = "struct"
	}
	return name + " { " + strings.Join(parts, ", ") + " }"
}

func (p statePrinter) mapText(value reflect.Value) string {
	type pair struct {
		key   string
		value reflect.Value
	}
	var pairs []pair
	for it := value.MapRange(); it.Next(); {
		pairs = append(pairs, pair{p.text(it.Key()), it.Value()})
	}
	// Shorter keys come first, so that numbers are in order.
	sort.Slice(pairs, func(i, j int) bool {
		one, other := pairs[i].key, pairs[j].key
		return len(one) < len(other) || len(one) == len(other) && one < other
	})
	return listText("{", len(pairs), func(i int) string { return pairs[i].key + ": " + p.text(pairs[i].value) }, "}")
}

func listText(start string, length int, element func(int) string, end string) string {
	var parts []string
	first := max(length-inspectedElements, 0)
	if isAtMark {
		first = 0
	} else if first > 0 {
		parts = append(parts, fmt.Sprintf("(%d more)", first))
	}
	for i := first; i < length; i++ {
		parts = append(parts, element(i))
	}
	return start + strings.Join(parts, ", ") + end
}

func timeText(moment time.Time) string {
	age := time.Since(moment).Round(time.Millisecond)
	switch {
	case moment.IsZero():
		return "(zero time)"
	case age < 0:
		return fmt.Sprintf("(in %v)", -age)
	}
	return fmt.Sprintf("(%v ago)", age)
}
