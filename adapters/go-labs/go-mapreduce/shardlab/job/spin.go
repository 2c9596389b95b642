//go:build go1.21

package main

// Nothing preempts a goroutine, so a loop that polls without a pause would stop its process.

import (
	"time"

	"shardlab/guest/probe"
)

// The host expects a report of each 32nd turn, at most 20 ms after the last one.
const (
	turnsPerReport = 32
	spinPause      = 15 * time.Millisecond
)

//go:wasmimport shardlab is_spinning
func isSpinning(site uint32) uint32

// By the line of the loop. Two loops that share an element only get their pauses earlier.
var loops [1 << 12]struct {
	turns   uint8
	isNoted bool
}

func pauseIfSpinning(line int) {
	loop := &loops[line%len(loops)]
	if loop.turns++; loop.turns%turnsPerReport != 0 || isSpinning(uint32(line)) == 0 {
		return
	}
	if !loop.isNoted {
		loop.isNoted = true
		send(stepFrame, []string{studentLine(), "runs a loop that never waits, so the tester pauses it now and then"})
	}
	probe.Unordered(func() { time.Sleep(spinPause) })
}
