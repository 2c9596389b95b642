package codec

import (
	"bytes"
	"encoding/gob"
	"math/rand"
	"reflect"
	"strings"
	"testing"
	"time"
)

type Entry struct {
	Term    int
	Command any
}

type Args struct {
	Term    int64
	Peer    int32
	Count   uint64
	Done    bool
	Data    []byte
	Last    Entry
	Entries []Entry
	Shared  []*Entry
	Flags   []bool
}

type Op struct{ Key string }

type Chain struct{ Next *Chain }

func someValue(rng *rand.Rand) any {
	gob.Register(Op{})
	number := func() int { return int(rng.Uint64()) >> rng.Intn(80) }
	text := func() string { return strings.Repeat("x", rng.Intn(3)*rng.Intn(200)) }
	entry := func() Entry {
		return Entry{number(), []any{nil, 0, number(), number(), text(), text(), Op{"k"}}[rng.Intn(7)]}
	}
	shared := entry()
	values := []any{
		number(), text(), true, []int{0, number()}, []any{nil, number()}, entry(), &shared, struct{}{},
		[]Entry{{}, entry()}, Args{}, Chain{&Chain{}}, time.Unix(9, 0).UTC(), map[int]int{1: 2},
		struct{ First *Entry }{}, struct{ First *Entry }{&Entry{}}, struct{ hidden, Shown int }{0, 1},
		&Args{
			int64(number()), int32(number()), uint64(number()), true, []byte("a" + text()), entry(),
			[]Entry{entry()}, []*Entry{&shared}, []bool{false, true},
		},
	}
	return values[rng.Intn(len(values))]
}

func TestStreamsEqualThoseOfGob(t *testing.T) {
	rng, plain := rand.New(rand.NewSource(0)), 0
	for stream := 0; stream < 3000; stream++ {
		var ours, theirs bytes.Buffer
		encoder, reference := NewEncoder(&ours), gob.NewEncoder(&theirs)
		for nth := 0; nth < 4; nth++ {
			value := someValue(rng)
			got, want := encoder.EncodeValue(reflect.ValueOf(value)), reference.Encode(value)
			if got != want || !bytes.Equal(ours.Bytes(), theirs.Bytes()) {
				t.Fatalf("%#v:\n%v %x\n%v %x", value, got, ours.Bytes(), want, theirs.Bytes())
			}
		}
		if encoder.general == nil {
			plain++
		}
	}
	if plain < 300 {
		t.Fatalf("only %d streams were plain", plain)
	}
}

func TestSharedDecodersReturnWhatWasSent(t *testing.T) {
	for rng, nth := rand.New(rand.NewSource(0)), 0; nth < 3000; nth++ {
		value, stream := someValue(rng), new(bytes.Buffer)
		gob.NewEncoder(stream).Encode(value)
		into := reflect.New(reflect.TypeOf(value))
		err := Decode(stream.Bytes(), into.Interface())
		if err != nil || !reflect.DeepEqual(into.Elem().Interface(), value) {
			t.Fatalf("%#v became %#v: %v", value, into.Elem(), err)
		}
	}
}
