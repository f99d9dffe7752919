package importer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// adviseEncoding has the encodings in which Excel saves CSV files.
const adviseEncoding = "encoding='windows-1252' (Excel in Western Europe and America; windows-1250 in Central Europe, windows-1251 for Cyrillic)"

// otherSpellings respells an encoding's name from DuckDB or Python as the web does.
var otherSpellings = strings.NewReplacer("latin-1", "latin1", "latin_1", "latin1", "_", "-")

// findEncoding returns the encoding that the arguments of the option csv name. It returns nil for
// UTF-8. The web's Encoding Standard defines the names.
func (o *Options) findEncoding(csv arguments) (encoding.Encoding, error) {
	name := cmp.Or(csv.textOf("encoding"), "utf-8")
	found, err := htmlindex.Get(otherSpellings.Replace(strings.ToLower(name)))
	if err != nil {
		found = o.storedEncodings[name]
	}
	switch found {
	case nil:
		return nil, fmt.Errorf("csv encoding='%s': want the name of an encoding, such as utf-8, or %s", name, adviseEncoding)
	case unicode.UTF8:
		return nil, nil
	}
	return found, nil
}

// hasZeroByte tells whether the first line of a file is no text in UTF-8, although it may be valid:
// in UTF-16, every other byte of an English text is zero.
func (f *sourceFile) hasZeroByte() bool {
	return bytes.IndexByte(firstLines(f.head, nil), 0) >= 0
}

func isUTF16(e encoding.Encoding) bool {
	name, _ := htmlindex.Name(e) // empty if the web lacks the encoding
	return strings.HasPrefix(name, "utf-16")
}

// encodingOf returns the encoding of a text, or nil if DuckDB can read the text as it is. The named
// encoding is only for texts that have no byte order mark of UTF-16 and are not in UTF-8, because
// the files of an import may come from different programs.
func encodingOf(ctx context.Context, f *sourceFile, named encoding.Encoding) (encoding.Encoding, error) {
	switch {
	case bytes.HasPrefix(f.head, []byte("\xff\xfe")), bytes.HasPrefix(f.head, []byte("\xfe\xff")):
		return unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM), nil
	case named == nil || f.hasZeroByte():
		return named, nil
	case isUTF16(named):
		return nil, nil // the first line break would have a zero byte
	}
	text, _, err := openText(ctx, f.path)
	if err != nil {
		return nil, err
	}
	defer text.Close() // the file is only read
	_, err = io.Copy(io.Discard, transform.NewReader(text, encoding.UTF8Validator))
	if errors.Is(err, encoding.ErrInvalidUTF8) {
		return named, nil
	}
	return nil, err
}
