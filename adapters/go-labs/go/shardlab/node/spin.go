//go:build go1.21

package node

// Nothing preempts a goroutine, so a loop that polls without a pause would stop its process.

import (
	"time"

	"6.5840/shardlab/link"
	"shardlab/guest/probe"
)

// The host expects a report of each 32nd turn, at most 20 ms after the last one.
const (
	turnsPerReport = 32
	spinPause      = 5 * time.Millisecond
)

//go:wasmimport shardlab is_spinning
func isSpinning(site uint32) uint32

// By the line of the loop. Two loops that share an element only get their pauses earlier.
var loops [1 << 12]struct {
	turns   uint8
	isNoted bool
}

func init() { probe.Turn = pauseIfSpinning }

func pauseIfSpinning(line int) {
	loop := &loops[line%len(loops)]
	if loop.turns++; loop.turns%turnsPerReport != 0 || isSpinning(uint32(line)) == 0 {
		return
	}
	probe.Unordered(func() {
		// Under a lock, the loop computes, such as a search of a long log. That must take no time.
		if probe.HoldsLock() {
			return
		}
		if !loop.isNoted {
			loop.isNoted = true
			link.Note("pauses a loop in line %d now and then, because it never waits", line)
		}
		time.Sleep(spinPause)
	})
}
