package safetensors

import "bytes"

// Layout returns the header of the file that NewFile makes of tensors with the names, types and
// shapes of these entries, whose offsets it ignores. The caller writes the elements behind the
// header, in the order of the returned entries.
func Layout(metadata map[string]string, entries []Entry) (header []byte, order []Entry, err error) {
	var tensors []Tensor
	for _, e := range entries {
		n, err := countElements(e.Shape)
		if err != nil {
			return nil, nil, err
		}
		tensors = append(tensors, Tensor{Name: e.Name, Shape: e.Shape, Data: sizeOnly{e.Type, int(n)}})
	}
	f, err := NewFile(metadata, tensors...)
	if err != nil {
		return nil, nil, err
	}
	r, err := NewReader(bytes.NewReader(f.header), f.Size())
	if err != nil {
		return nil, nil, err
	}
	return f.header, r.entries, nil
}
