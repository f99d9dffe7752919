package allreduce

// Pipeline sums buckets one after another. While one bucket is being summed over the network, a
// second goroutine finishes the previous bucket and prepares the next one, so that a bucket is used
// again while it is still cached.
type Pipeline struct {
	Buckets int // number of buckets, which are called 0..Buckets-1
	// Ahead is the maximum number of buckets in progress between Before and After, at least 1.
	// Bucket b may therefore reuse the buffer of bucket b-Ahead.
	Ahead int
	// Before prepares a bucket, Sum sums it over the members, and After processes the result. Each
	// is called for the buckets in order. The caller of Run runs Sum. With several buckets, another
	// goroutine runs Before and After, which may be nil. After an error, no further call begins.
	Before, Sum, After func(b int) error
}

// Run processes all buckets and returns the first error. No call is still running when Run returns.
func (p *Pipeline) Run() error {
	if p.Buckets == 1 { // nothing can overlap
		for _, stage := range []func(int) error{p.Before, p.Sum, p.After} {
			if err := callStage(stage, 0); err != nil {
				return err
			}
		}
		return nil
	}
	// The sends below never block, because at most Ahead buckets are in progress.
	ready, summed, beside := make(chan int, p.Ahead), make(chan int, p.Ahead), make(chan error, 1)
	go func() { beside <- p.prepareAndFinish(ready, summed) }()
	var err error
	for b := range ready {
		if err = p.Sum(b); err != nil {
			break
		}
		summed <- b
	}
	close(summed)
	if other := <-beside; err == nil {
		err = other
	}
	return err
}

// prepareAndFinish prepares buckets and finishes summed buckets. Finishing comes first, because the
// data of a summed bucket is still cached.
func (p *Pipeline) prepareAndFinish(ready chan<- int, summed <-chan int) error {
	defer close(ready)
	for begun, done := 0, 0; done < p.Buckets; {
		b, some := 0, true
		if begun < p.Buckets && begun-done < p.Ahead {
			select {
			case b, some = <-summed:
			default:
				if err := callStage(p.Before, begun); err != nil {
					return err
				}
				ready <- begun
				begun++
				continue
			}
		} else {
			b, some = <-summed
		}
		if !some {
			return nil // Sum returned an error
		}
		if err := callStage(p.After, b); err != nil {
			return err
		}
		done++
	}
	return nil
}

func callStage(do func(b int) error, b int) error {
	if do == nil {
		return nil
	}
	return do(b)
}
