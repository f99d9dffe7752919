package training

// Trainable is a model as its training sees it: a flat vector of parameters with first values. A
// Model and a Ranker are Trainables. Their runners compute the gradients.
type Trainable interface {
	Size() int         // number of parameters
	Tensors() []Tensor // in canonical order
	Groups() []Group
	Spans() []Span
	Notes() []string
	Init(dst []float32) error
}
