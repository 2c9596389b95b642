// The link to the adapter. src/frames.rs describes each frame.

package main

import "shardlab/guest"

const (
	frameAnswer = iota
	frameMessage
	frameEntry
	frameSnapshot
	frameHardState
	frameCompact
	frameTransfer
	frameWrite
	frameSync
	frameSleep
	frameApply
	frameRestore
	frameMembers
	frameTerm
	frameRole
	frameAppended
	frameTruncated
	frameInstalled
	frameCommitted
	frameProgress
	frameIgnored
	frameStart
	frameTick
	framePropose
	frameRead
	frameSurvey
	frameChange
)

var (
	lastQuestion uint64
	questions    = map[uint64]func([]byte){}
)

func tell(kind byte, numbers ...uint64) {
	guest.Send(kind, nil, numbers...)
}

// question returns a new id. The function gets the data of its answer.
func question(then func([]byte)) uint64 {
	lastQuestion++
	questions[lastQuestion] = then
	return lastQuestion
}

func answered(frame guest.Frame) {
	questions[frame.Numbers[0]](frame.Data)
	delete(questions, frame.Numbers[0])
}

// after calls the function later, at the earliest after the frames that already wait.
func after(nanos uint64, then func()) {
	tell(frameSleep, question(func([]byte) { then() }), nanos)
}

func bit(is bool) uint64 {
	if is {
		return 1
	}
	return 0
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
