package gateway

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
)

// part is a piece of a page, as the event that puts it in the place of the old one. It is the
// result of a template whose outermost element has the id of the part.
type part struct {
	name  string
	event []byte
}

func drawParts(data any, names ...string) ([]part, error) {
	var drawn []part
	for _, name := range names {
		var text bytes.Buffer
		if err := templates().ExecuteTemplate(&text, name, data); err != nil {
			return nil, err
		}
		line, err := json.Marshal(text.String())
		if err != nil {
			return nil, err
		}
		drawn = append(drawn, part{name, fmt.Appendf(nil, "event: part\ndata: %s\n\n", line)})
	}
	return drawn, nil
}

// drawings keeps the parts that were drawn last. Browsers that follow the same page share them,
// since drawing a list costs ten times as much as asking for it. Each browser still asks with its
// own token.
type drawings struct {
	mu   sync.Mutex // also held while drawing, so that others wait for the result
	kept map[drawingKey][]part
}

// drawingKey is what the parts are drawn from.
type drawingKey struct {
	answer [sha256.Size]byte // of the coordinators
	choice string            // of the reader: a query, or what the reader may do
	time   int64             // pages say how long ago something was
}

const (
	maxDrawings  = 64
	drawingLasts = 10 * time.Second
)

// draw returns the parts of a page that shows an answer of the coordinators.
func (d *drawings) draw(answer proto.Message, choice string, makeView func() any, names ...string) ([]part, error) {
	text, err := proto.MarshalOptions{Deterministic: true}.Marshal(answer)
	if err != nil {
		return nil, err
	}
	key := drawingKey{sha256.Sum256(text), choice, time.Now().UnixNano() / int64(drawingLasts)}
	d.mu.Lock()
	defer d.mu.Unlock()
	if drawn, found := d.kept[key]; found {
		return drawn, nil
	}
	drawn, err := drawParts(makeView(), names...)
	if err != nil {
		return nil, err
	}
	if len(d.kept) >= maxDrawings || d.kept == nil {
		d.kept = map[drawingKey][]part{}
	}
	d.kept[key] = drawn
	return drawn, nil
}
