package printable

import (
	"fmt"
	"io"
	"sync"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Writer passes on lines of text, and escapes the characters that give orders to a terminal. JSON
// keeps its meaning: the characters that JSON may leave unescaped get JSON's escapes.
type Writer struct {
	To io.Writer // takes the program's own orders, such as those of a progress bar

	mu   sync.Mutex
	rest []byte // the first bytes of a character
}

// Write may be called at the same time as other calls.
func (w *Writer) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text, out := append(w.rest, b...), make([]byte, 0, len(b))
	for len(text) > 0 && utf8.FullRune(text) {
		r, size := utf8.DecodeRune(text)
		switch {
		case r == utf8.RuneError && size == 1:
			out = fmt.Appendf(out, `\x%02x`, text[0])
		case r == '\n' || r == '\t' || !isOrder(r):
			out = append(out, text[:size]...)
		case r < ' ':
			out = append(out, Escape(string(r))...)
		default:
			for _, unit := range utf16.AppendRune(nil, r) {
				out = fmt.Appendf(out, `\u%04x`, unit)
			}
		}
		text = text[size:]
	}
	w.rest = append([]byte(nil), text...)
	if _, err := w.To.Write(out); err != nil {
		return 0, err
	}
	return len(b), nil
}

// isOrder tells whether a character moves the cursor or changes the direction of writing.
func isOrder(r rune) bool {
	return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// Unwrap returns the writer behind a *Writer, and any other writer as it is.
func Unwrap(w io.Writer) io.Writer {
	if text, ok := w.(*Writer); ok {
		return text.To
	}
	return w
}
