//go:build go1.21 && shardlab_probes

package probe

import (
	"runtime"
	"unsafe"
)

const (
	isOn       = true
	stateBytes = runtime.ProbeStateBytes
)

func init() {
	runtime.ProbeStart = func(parent, child unsafe.Pointer) {
		start((*goroutine)(parent), (*goroutine)(child))
	}
	runtime.ProbeSync = func(g unsafe.Pointer, address uintptr, acquires, releases bool) {
		(*goroutine)(g).synchronize(uint32(address), acquires, releases)
	}
	runtime.ProbeIgnore = func(g unsafe.Pointer, change int8) { (*goroutine)(g).ignoring += change }
}

// enter keeps the goroutine running until leave. It also returns the address of the pointer, or 0
// for the goroutine's own stack, and a number that changes before any memory is reused.
func enter(pointer unsafe.Pointer) (g *goroutine, address, cycle uint32) {
	state, address, cycle := runtime.ProbeEnter(pointer)
	return (*goroutine)(state), address, cycle
}

func leave() { runtime.ProbeLeave() }

// goroutineID is the number that a stack trace shows.
func goroutineID() uint64 { return runtime.ProbeID() }

//go:wasmimport shardlab site
//go:noescape
func defineSite(site uint32, text unsafe.Pointer, length uint32)

//go:wasmimport shardlab race
func reportRace(site, writes, earlierSite, hasWritten, isEarlierSuspect uint32)

//go:wasmimport shardlab delay
func askForDelay(lock uint32) (nanoseconds int64)

//go:wasmimport shardlab delayed
func reportDelay(lock, write uint32, nanoseconds int64)

//go:wasmimport shardlab field
//go:noescape
func reportField(write uint32, text unsafe.Pointer, length uint32)

//go:wasmimport shardlab state
//go:noescape
func reportState(write uint32, text unsafe.Pointer, length uint32)

//go:wasmimport shardlab mark
func markState(index uint64, origin uint32) (mustShow uint32)

//go:wasmimport shardlab holder
func reportHolder(site uint32, goroutine uint64, lock uint32)
