package curves

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ringleader-dev/ringleader"
)

// A file of TensorBoard is a list of records, and a record is a message Event of
// tensorflow/core/util/event.proto. These are the fields that curves need.
const (
	eventTime    protowire.Number = 1 // double, unix seconds
	eventStep    protowire.Number = 2 // int64
	eventVersion protowire.Number = 3 // string, in the first event of a file
	eventSummary protowire.Number = 5 // Summary
	eventSession protowire.Number = 7 // SessionLog

	// A Score as JSON. TensorBoard does not know the field, and passes over it.
	eventScore protowire.Number = 1000
	// The number of the file's run, in its first event. TensorBoard passes over this field too.
	eventRun protowire.Number = 1001
	// The nonce of that run, since version 0.13.
	eventNonce protowire.Number = 1002

	summaryValue protowire.Number = 1 // repeated Summary.Value
	valueTag     protowire.Number = 1 // string
	valueNumber  protowire.Number = 2 // float
)

const fileVersion = "brain.Event:2"

// sessionStart is SessionLog{status: START}. TensorBoard then drops what earlier files say about
// the event's step and later ones, so only the first file of a run has it. See joiner.
var sessionStart = []byte{1 << 3, 1}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum is the masked CRC of a TFRecord.
func checksum(b []byte) uint32 {
	c := crc32.Checksum(b, castagnoli)
	return (c>>15 | c<<17) + 0xa282ead8
}

// appendRecord appends a TFRecord: the length, its checksum, the data and its checksum.
func appendRecord(file, data []byte) []byte {
	at := len(file)
	file = binary.LittleEndian.AppendUint64(file, uint64(len(data)))
	file = binary.LittleEndian.AppendUint32(file, checksum(file[at:]))
	return binary.LittleEndian.AppendUint32(append(file, data...), checksum(data))
}

func encodeEvent(step ringleader.Step, at time.Time, field protowire.Number, content []byte) []byte {
	e := protowire.AppendTag(nil, eventTime, protowire.Fixed64Type)
	e = protowire.AppendFixed64(e, math.Float64bits(float64(at.UnixMicro())/1e6))
	e = protowire.AppendTag(e, eventStep, protowire.VarintType)
	e = protowire.AppendVarint(e, uint64(step))
	e = protowire.AppendTag(e, field, protowire.BytesType)
	return protowire.AppendBytes(e, content)
}

func encodeValues(values []Value) (summary []byte) {
	for _, v := range values {
		value := protowire.AppendTag(nil, valueTag, protowire.BytesType)
		value = protowire.AppendString(value, v.Name)
		value = protowire.AppendTag(value, valueNumber, protowire.Fixed32Type)
		value = protowire.AppendFixed32(value, math.Float32bits(float32(v.Value)))
		summary = protowire.AppendTag(summary, summaryValue, protowire.BytesType)
		summary = protowire.AppendBytes(summary, value)
	}
	return summary
}

// writer identifies the run of a file. A run without a checkpoint leaves its number to the next
// one, and only the nonce tells the two apart. Either field is zero if it is unknown.
type writer struct {
	run   int
	nonce string
}

// encodeFile returns a file that ends the curves of earlier runs at the step first. With 0, it ends
// none.
func encodeFile(by writer, first ringleader.Step, at time.Time, entries []Entry) []byte {
	head := encodeEvent(0, at, eventVersion, []byte(fileVersion))
	if by.run != 0 {
		head = protowire.AppendTag(head, eventRun, protowire.VarintType)
		head = protowire.AppendVarint(head, uint64(by.run))
		head = protowire.AppendTag(head, eventNonce, protowire.BytesType)
		head = protowire.AppendString(head, by.nonce)
	}
	file := appendRecord(nil, head)
	if first > 0 {
		file = appendRecord(file, encodeEvent(first, at, eventSession, sessionStart))
	}
	return appendEntries(file, entries)
}

func appendEntries(file []byte, entries []Entry) []byte {
	for _, e := range entries {
		event := encodeEvent(e.Step, e.Time, eventSummary, encodeValues(e.Values))
		if e.Score != nil {
			text, _ := json.Marshal(e.Score) // finite numbers have no errors
			event = protowire.AppendBytes(protowire.AppendTag(event, eventScore, protowire.BytesType), text)
		}
		file = appendRecord(file, event)
	}
	return file
}

// event is a decoded Event.
type event struct {
	step   ringleader.Step
	time   float64 // unix seconds
	start  bool    // a sessionStart
	values []Value
	score  *Score
	writer // only in the first event of a file
}

// isOfOtherRun tells whether the events of a file record a run, and not the given one. The run 0
// stands for all runs.
func isOfOtherRun(file []event, run int) bool {
	if run == 0 || len(file) == 0 {
		return false
	}
	return file[0].run != 0 && file[0].run != run
}

var errDamaged = errors.New("damaged record")

// decodeFile returns the events before the first damaged record, and an error if there is one. A
// program that was killed may have left a part of a record at the end.
func decodeFile(file []byte) (events []event, err error) {
	// An event with four values has about 130 bytes.
	names, values := map[string]string{}, make([]Value, 0, len(file)/32)
	events = make([]event, 0, len(file)/128)
	for at := 0; at < len(file); {
		record := file[at:]
		if len(record) < 16 || checksum(record[:8]) != binary.LittleEndian.Uint32(record[8:]) {
			return events, fmt.Errorf("%w at byte %d", errDamaged, at)
		}
		size := binary.LittleEndian.Uint64(record)
		if size > uint64(len(record)-16) {
			return events, fmt.Errorf("%w at byte %d", errDamaged, at)
		}
		data := record[12 : 12+size]
		if checksum(data) != binary.LittleEndian.Uint32(record[12+size:]) {
			return events, fmt.Errorf("%w at byte %d", errDamaged, at)
		}
		e, first := event{}, len(values)
		if values, err = e.decode(data, names, values); err != nil {
			return events, fmt.Errorf("%w at byte %d: %w", errDamaged, at, err)
		}
		if e.values = values[first:len(values):len(values)]; e.start || len(e.values) > 0 || e.score != nil || e.run != 0 {
			events = append(events, e)
		}
		at += 16 + int(size)
	}
	return events, nil
}

// decode reads an Event, and appends its values. names has one copy of each curve's name.
func (e *event) decode(data []byte, names map[string]string, values []Value) ([]Value, error) {
	f := fields{rest: data}
	for f.next() {
		switch f.number {
		case eventTime:
			e.time = math.Float64frombits(f.value)
		case eventStep:
			e.step = ringleader.Step(f.value)
		case eventSession:
			e.start = string(f.content) == string(sessionStart)
		case eventRun:
			e.run = int(f.value)
		case eventNonce:
			e.nonce = string(f.content)
		case eventScore:
			if score := new(Score); json.Unmarshal(f.content, score) == nil {
				e.score = score
			}
		case eventSummary:
			summary := fields{rest: f.content}
			for summary.next() {
				if summary.number != summaryValue {
					continue
				}
				v, ok, err := decodeValue(summary.content, names)
				if err != nil {
					return values, err
				}
				if ok {
					values = append(values, v)
				}
			}
			if summary.err != nil {
				return values, summary.err
			}
		}
	}
	return values, f.err
}

// decodeValue reads a Summary.Value. ok is false for images, texts and others that are no number.
func decodeValue(data []byte, names map[string]string) (v Value, ok bool, err error) {
	f := fields{rest: data}
	for f.next() {
		switch f.number {
		case valueTag:
			if v.Name = names[string(f.content)]; v.Name == "" {
				v.Name = string(f.content)
				names[v.Name] = v.Name
			}
		case valueNumber:
			v.Value = float64(math.Float32frombits(uint32(f.value)))
			ok = !math.IsNaN(v.Value) && !math.IsInf(v.Value, 0)
		}
	}
	return v, ok, f.err
}

// fields reads the fields of a message one after the other.
type fields struct {
	rest    []byte
	number  protowire.Number
	value   uint64 // of a number
	content []byte // of anything else
	err     error  // why next has returned false, unless the message has ended
}

func (f *fields) next() bool {
	if len(f.rest) == 0 || f.err != nil {
		return false
	}
	number, kind, n := protowire.ConsumeTag(f.rest)
	if n < 0 {
		f.err = protowire.ParseError(n)
		return false
	}
	f.rest, f.number, f.value, f.content = f.rest[n:], number, 0, nil
	switch kind {
	case protowire.VarintType:
		f.value, n = protowire.ConsumeVarint(f.rest)
	case protowire.Fixed32Type:
		var short uint32
		short, n = protowire.ConsumeFixed32(f.rest)
		f.value = uint64(short)
	case protowire.Fixed64Type:
		f.value, n = protowire.ConsumeFixed64(f.rest)
	case protowire.BytesType:
		f.content, n = protowire.ConsumeBytes(f.rest)
	default:
		n = protowire.ConsumeFieldValue(number, kind, f.rest)
	}
	if n < 0 {
		f.err = protowire.ParseError(n)
		return false
	}
	f.rest = f.rest[n:]
	return true
}
