//go:build go1.21

// Package guest is a program's end of the channel of frames to its adapter in the laboratory.
package guest

import (
	"bufio"
	"encoding/binary"
	"io"
	"os"
	"sync"
	"syscall"
)

const (
	descriptor = 4
	// The kind of the frame that follows the end of an inspected run.
	inspect = '?'
)

// OnInspect shows the state of the program. Nothing that it does is a part of the run.
var OnInspect = func() {}

// Frame is one message. The adapter defines its meaning.
type Frame struct {
	Kind    byte
	Numbers []uint64
	Data    []byte
}

var (
	// The garbage collector can switch goroutines at any allocation.
	sending sync.Mutex
	output  []byte
)

// Send returns when the adapter has handled the frame.
func Send(kind byte, data []byte, numbers ...uint64) {
	sending.Lock()
	defer sending.Unlock()
	output = binary.LittleEndian.AppendUint32(output[:0], uint32(2+8*len(numbers)+len(data)))
	output = append(output, kind, byte(len(numbers)))
	for _, number := range numbers {
		output = binary.LittleEndian.AppendUint64(output, number)
	}
	output = append(output, data...)
	must(syscall.Write(descriptor, output))
}

// Serve calls handle for each frame of the adapter, one after another. It never returns.
func Serve(handle func(Frame)) {
	// A read that blocks would stop all goroutines.
	must(0, syscall.SetNonblock(descriptor, true))
	input := bufio.NewReader(os.NewFile(descriptor, "adapter"))
	head := make([]byte, 6)
	for {
		must(io.ReadFull(input, head))
		rest := make([]byte, binary.LittleEndian.Uint32(head)-2)
		must(io.ReadFull(input, rest))
		numbers := make([]uint64, head[5])
		for i := range numbers {
			numbers[i], rest = binary.LittleEndian.Uint64(rest), rest[8:]
		}
		if head[4] == inspect {
			OnInspect()
		} else {
			handle(Frame{head[4], numbers, rest})
		}
	}
}

func must(_ int, err error) {
	if err != nil {
		panic("this program runs only in shardlab: " + err.Error())
	}
}
