//go:build go1.21

package codec

import (
	"bytes"
	"encoding/gob"
	"sync"
)

type primedDecoder struct {
	input   bytes.Reader
	decoder *gob.Decoder
}

var decoding sync.Mutex

// By the definitions that they have read.
var decoders = map[string]*primedDecoder{}

// Decode reads a stream with one value. Most of gob's work is for the definitions before the value,
// so streams of one type share a decoder.
func Decode(stream []byte, into any) error {
	decoding.Lock()
	defer decoding.Unlock()
	split := definitionsEnd(stream)
	if primed := decoders[string(stream[:split])]; primed != nil {
		primed.input.Reset(stream[split:])
		// This fails if the value defines a type for an interface again.
		if primed.decoder.Decode(into) == nil {
			return nil
		}
	}
	fresh := &primedDecoder{input: *bytes.NewReader(stream)}
	fresh.decoder = gob.NewDecoder(&fresh.input)
	decoders[string(stream[:split])] = fresh
	return fresh.decoder.Decode(into)
}

// Each part of a stream has a length and a type id. The id of a definition is odd on the wire.
func definitionsEnd(stream []byte) int {
	for rest := stream; ; {
		length, part := number(rest)
		if id, _ := number(part); id%2 == 0 {
			return len(stream) - len(rest)
		}
		rest = part[length:]
	}
}

func number(input []byte) (value int, rest []byte) {
	if input[0] < 128 {
		return int(input[0]), input[1:]
	}
	end := 1 - int(int8(input[0]))
	for _, digit := range input[1:end] {
		value = value<<8 | int(digit)
	}
	return value, input[end:]
}
