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

type Request struct {
	Id     uint32
	Small  int8
	Inner  any
	Next   *Op
	Shards [3]int
	Groups map[int][]string
}

type Boxed struct{ Only *Op }

type Chain struct{ Next *Chain }

func someCommand(rng *rand.Rand) any {
	gob.Register(Op{})
	gob.Register(&Request{})
	gob.Register(Boxed{})
	groups := []map[int][]string{nil, {}, {1: {"a"}}}[rng.Intn(3)]
	inner := []any{nil, 3, Op{}, Op{strings.Repeat("k", 200)}, Boxed{&Op{"b"}}, Boxed{}}[rng.Intn(6)]
	next := []*Op{nil, {}}[rng.Intn(2)]
	return []any{inner, &Request{rng.Uint32(), int8(rng.Int()), inner, next, [3]int{0, 1}, groups}}[rng.Intn(2)]
}

// With hasStructs, interfaces can hold structs.
func someValue(rng *rand.Rand, hasStructs bool) any {
	number := func() int { return int(rng.Uint64()) >> rng.Intn(80) }
	text := func() string { return strings.Repeat("x", rng.Intn(3)*rng.Intn(200)) }
	entry := func() Entry {
		if hasStructs {
			return Entry{number(), someCommand(rng)}
		}
		return Entry{number(), []any{nil, 0, number(), number(), text(), text(), 0.5}[rng.Intn(7)]}
	}
	shared := entry()
	values := []any{
		number(), text(), true, []int{0, number()}, []any{nil, number()}, entry(), &shared, struct{}{},
		[]Entry{{}, entry()}, Args{}, Chain{&Chain{}}, time.Unix(9, 0).UTC(), map[int]int{1: 2},
		Request{Id: 7, Small: -3, Groups: map[int][]string{}}, [2]uint8{0, 200}, [1]*Op{{"k"}},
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
			value := someValue(rng, false)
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

func TestGobReadsStructsInInterfacesFromAStreamOfAboutItsOwnSize(t *testing.T) {
	for rng, stream := rand.New(rand.NewSource(0)), 0; stream < 2000; stream++ {
		var ours, theirs bytes.Buffer
		encoder, reference, decoder := NewEncoder(&ours), gob.NewEncoder(&theirs), gob.NewDecoder(&ours)
		for nth := 0; nth < 4; nth++ {
			value := someValue(rng, true)
			theirs.Reset()
			reference.Encode(value)
			encoder.EncodeValue(reflect.ValueOf(value))
			if surplus := ours.Len() - theirs.Len(); surplus > 4 || surplus < -16 {
				t.Fatalf("%#v has %d bytes more", value, surplus)
			}
			into := reflect.New(reflect.TypeOf(value))
			if err := decoder.Decode(into.Interface()); err != nil || !reflect.DeepEqual(into.Elem().Interface(), value) {
				t.Fatalf("%#v became %#v: %v", value, into.Elem(), err)
			}
		}
	}
	encoder := NewEncoder(new(bytes.Buffer))
	if encoder.EncodeValue(reflect.ValueOf(Entry{1, &Request{Inner: Op{}}})); encoder.general != nil {
		t.Fatal("a usual entry is not plain")
	}
	if encoder.EncodeValue(reflect.ValueOf(Entry{1, Entry{}})) == nil {
		t.Fatal("a type that is not registered is encoded")
	}
}

func TestSharedDecodersReturnWhatWasSent(t *testing.T) {
	for rng, nth := rand.New(rand.NewSource(0)), 0; nth < 3000; nth++ {
		value, stream := someValue(rng, nth%2 == 0), new(bytes.Buffer)
		encoder := NewEncoder(stream)
		encoder.EncodeValue(reflect.ValueOf(value))
		into := reflect.New(reflect.TypeOf(value))
		err := Decode(stream.Bytes(), into.Interface())
		if err != nil || !reflect.DeepEqual(into.Elem().Interface(), value) {
			t.Fatalf("%#v became %#v: %v", value, into.Elem(), err)
		}
	}
}
