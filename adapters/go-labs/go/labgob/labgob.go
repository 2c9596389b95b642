//go:build go1.21

// Package labgob replaces that of the course: gob, with warnings for what gob loses silently.
package labgob

import (
	"encoding/gob"
	"fmt"
	"io"
	"reflect"
	"strings"
	"sync"

	"6.5840/shardlab/codec"
	"6.5840/shardlab/link"
	"shardlab/guest/probe"
)

type LabEncoder struct {
	inner codec.Encoder
	site  probe.Site
}

type LabDecoder struct{ inner *gob.Decoder }

func NewEncoder(to io.Writer) *LabEncoder { return &LabEncoder{codec.NewEncoder(to), probe.Caller()} }

// NewMessageEncoder is for the adapter, which tells the probes itself what a message reads.
func NewMessageEncoder(to io.Writer) *LabEncoder { return &LabEncoder{inner: codec.NewEncoder(to)} }

func NewDecoder(from io.Reader) *LabDecoder { return &LabDecoder{gob.NewDecoder(from)} }

func Register(value any) { gob.Register(value) }

func RegisterName(name string, value any) { gob.RegisterName(name, value) }

func (e *LabEncoder) Encode(value any) error { return e.EncodeValue(reflect.ValueOf(value)) }

// EncodeValue repeats its warning, so that the last events before a failure include it.
func (e *LabEncoder) EncodeValue(value reflect.Value) (err error) {
	probe.Encoding(value, e.site)
	probe.Unordered(func() { err = e.encode(value) })
	// Most solutions ignore this error, and fail only when they decode.
	if err != nil {
		link.Note("`Encode` fails: %v", err)
	}
	return err
}

func (e *LabEncoder) encode(value reflect.Value) error {
	if value.IsValid() {
		searching.Lock()
		field := hiddenField(value.Type())
		searching.Unlock()
		if field != "" {
			fmt.Printf("labgob: %s is lost, because its name is lower case\n", field)
		}
	}
	return e.inner.EncodeValue(value)
}

func (d *LabDecoder) Decode(into any) (err error) {
	probe.Unordered(func() { err = d.inner.Decode(into) })
	// Most solutions report only that they cannot decode.
	if err != nil && strings.Contains(err.Error(), "name not registered") {
		fmt.Printf("labgob: %v; call `labgob.Register` before `raft.Make`\n", err)
	}
	return err
}

var (
	searching    sync.Mutex
	hiddenFields = map[reflect.Type]string{}
)

// hiddenField names a field in the type that gob skips, if there is one.
func hiddenField(of reflect.Type) string {
	found, isKnown := hiddenFields[of]
	if isKnown {
		return found
	}
	// A type can contain itself.
	hiddenFields[of] = ""
	if _, encodesItself := reflect.New(of).Interface().(gob.GobEncoder); encodesItself {
		return ""
	}
	switch of.Kind() {
	case reflect.Array, reflect.Map, reflect.Pointer, reflect.Slice:
		found = hiddenField(of.Elem())
	case reflect.Struct:
		for i := 0; i < of.NumField() && found == ""; i++ {
			if field := of.Field(i); field.IsExported() {
				found = hiddenField(field.Type)
			} else {
				found = of.Name() + "." + field.Name
			}
		}
	}
	hiddenFields[of] = found
	return found
}
