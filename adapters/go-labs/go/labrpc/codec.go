//go:build go1.21

package labrpc

// As in the course, each message is a stream of gob: the definitions of its types, and one value.
// Most of gob's work is for the definitions, so messages of one type share a decoder.

import (
	"bytes"
	"encoding/gob"

	"6.5840/labgob"
	"6.5840/shardlab/link"
)

type primedDecoder struct {
	input   bytes.Reader
	decoder *gob.Decoder
}

// By the definitions that they have read.
var decoders = map[string]*primedDecoder{}

func encode(head string, value any) []byte {
	buffer := bytes.NewBuffer(append(make([]byte, 0, 512), head...))
	if err := labgob.NewEncoder(buffer).Encode(value); err != nil {
		link.Fail("cannot send a %T: %v", value, err)
	}
	return buffer.Bytes()
}

func decode(stream []byte, into any) {
	split := definitionsEnd(stream)
	if primed := decoders[string(stream[:split])]; primed != nil {
		primed.input.Reset(stream[split:])
		// This fails if the value defines a type for an interface again.
		if primed.decoder.Decode(into) == nil {
			return
		}
	}
	fresh := &primedDecoder{input: *bytes.NewReader(stream)}
	fresh.decoder = gob.NewDecoder(&fresh.input)
	if err := fresh.decoder.Decode(into); err != nil {
		link.Fail("cannot receive a %T: %v", into, err)
	}
	decoders[string(stream[:split])] = fresh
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
