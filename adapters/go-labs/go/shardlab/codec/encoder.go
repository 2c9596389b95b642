//go:build go1.21

// Package codec gives the results of encoding/gob in less time.
//
// A usual Raft encodes its whole log for each entry, and gob is slow under WASI. So this package
// writes plain values itself. The definitions of types, and all other values, come from gob.
//
// Gob defines the type of a value in an interface where that value first occurs. Here all
// definitions precede the outermost value, which gob reads as well. So messages can share decoders.
package codec

import (
	"bytes"
	"encoding/gob"
	"io"
	"reflect"
	"slices"
	"sync"
)

// A history is a list of types that a stream has defined.
type history struct {
	types []reflect.Type
	steps map[reflect.Type]*step
}

// A step is what gob writes before a value of one type, after one history.
type step struct {
	definitions []byte
	id          uint64
	next        *history
}

var (
	// Guards the layouts and the variables below.
	shared       sync.Mutex
	emptyHistory = &history{steps: map[reflect.Type]*step{}}
	scratch      []byte
	// The value that is being written: the history after it, and the definitions before it.
	open struct {
		sent        *history
		definitions []byte
	}
)

// replay returns an encoder with this history, and its empty buffer.
func (h *history) replay() (*gob.Encoder, *bytes.Buffer) {
	buffer := new(bytes.Buffer)
	encoder := gob.NewEncoder(buffer)
	for _, earlier := range h.types {
		encodeZero(encoder, earlier)
	}
	buffer.Reset()
	return encoder, buffer
}

func encodeZero(encoder *gob.Encoder, plain reflect.Type) {
	if err := encoder.EncodeValue(reflect.Zero(plain)); err != nil {
		panic(err)
	}
}

func (h *history) step(plain reflect.Type) *step {
	if known := h.steps[plain]; known != nil {
		return known
	}
	encoder, buffer := h.replay()
	encodeZero(encoder, plain)
	definitions := buffer.Next(definitionsEnd(buffer.Bytes()))
	_, value := number(buffer.Bytes())
	id, _ := number(value)
	found := &step{definitions, uint64(id), h}
	if len(definitions) > 0 {
		found.next = &history{append(slices.Clone(h.types), plain), map[reflect.Type]*step{}}
	}
	h.steps[plain] = found
	return found
}

// Encoder is like gob.Encoder.
type Encoder struct {
	to   io.Writer
	sent *history
	// From the first value on that is not plain.
	general *gob.Encoder
	buffer  *bytes.Buffer
}

func NewEncoder(to io.Writer) Encoder { return Encoder{to: to, sent: emptyHistory} }

func (e *Encoder) EncodeValue(value reflect.Value) error {
	if e.general == nil {
		if out := e.plain(reflect.Indirect(value)); out != nil {
			_, err := e.to.Write(out)
			shared.Lock()
			scratch = out
			shared.Unlock()
			return err
		}
		e.general, e.buffer = e.sent.replay()
	}
	if err := e.general.EncodeValue(value); err != nil {
		return err
	}
	_, err := e.buffer.WriteTo(e.to)
	return err
}

// plain returns nil if the value is not plain.
func (e *Encoder) plain(value reflect.Value) []byte {
	shared.Lock()
	defer shared.Unlock()
	if !value.IsValid() || value.Kind() == reflect.Interface || value.Kind() == reflect.Pointer {
		return nil
	}
	form := layoutOf(value.Type())
	if form == nil {
		return nil
	}
	open.sent, open.definitions = e.sent, open.definitions[:0]
	out, copied := appendNumber(scratch[:0], define(value.Type())), reflect.New(value.Type())
	copied.Elem().Set(value)
	scratch = nil
	if form.kind != reflect.Struct {
		out = append(out, 0)
	}
	if out = form.append(out, copied.UnsafePointer()); out == nil {
		return nil
	}
	e.sent = open.sent
	return slices.Insert(out, 0, appendNumber(open.definitions, uint64(len(out)))...)
}

// define adds what the open stream lacks for a type, and returns the id of the type.
func define(plain reflect.Type) uint64 {
	step := open.sent.step(plain)
	open.sent, open.definitions = step.next, append(open.definitions, step.definitions...)
	return step.id
}
