//go:build go1.21 && !shardlab_probes

package probe

// Without the patched runtime, no code is instrumented. Only adapters call this package then.

import "unsafe"

const (
	isOn       = false
	stateBytes = unsafe.Sizeof(goroutine{})
)

var anyGoroutine goroutine

func enter(unsafe.Pointer) (g *goroutine, address, cycle uint32) { return &anyGoroutine, 0, 0 }

func leave() {}

func goroutineID() uint64 { return 0 }

func defineSite(uint32, unsafe.Pointer, uint32) {}

func reportRace(_, _, _, _, _ uint32) {}

func askForDelay(uint32) int64 { return 0 }

func reportDelay(_, _ uint32, _ int64) {}

func reportField(uint32, unsafe.Pointer, uint32) {}

func reportState(uint32, unsafe.Pointer, uint32) {}

func markState(uint64, uint32) uint32 { return 0 }

func reportHolder(uint32, uint64, uint32) {}
