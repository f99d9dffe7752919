package debugging

import (
	"math"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
	"github.com/ringleader-dev/ringleader/internal/stats"
)

const (
	// spikeWindow is the number of preceding steps with which a loss is compared. Noise is measured
	// over as many steps on each side.
	spikeWindow = 20
	// noiseFactor is how many usual changes a rise must exceed to stand out. For normal noise, the
	// usual change is about one standard deviation, but its estimate from one window is rough.
	noiseFactor = 8
	// minNoiseSteps is the shortest curve whose noise is measured. In a shorter one, the spike
	// itself could determine the median.
	minNoiseSteps = 8
	// lossResolution is the relative distance between the float32 values that curves store.
	lossResolution = 0x1p-23
)

// Noise is a warning that the largest spike does not stand out from the steps around it.
type Noise struct {
	UsualChange Number `json:"usual_change"`
	Clearer     *Spike `json:"clearer,omitempty"` // the largest spike that does stand out
}

// Spike is a step whose recorded loss exceeds the median of the preceding ones.
type Spike struct {
	Step      ringleader.Step `json:"step"`
	Loss      *Number         `json:"loss"`
	UsualLoss *Number         `json:"usual_loss"`
}

// medianBefore returns the median of the losses that precede the one at index i > 0.
func medianBefore(losses []float64, i int) float64 {
	return stats.Median(losses[max(0, i-spikeWindow):i])
}

// measureRise returns how far the loss at index i > 0 exceeds the preceding ones.
func measureRise(losses []float64, i int) float64 {
	return losses[i] - medianBefore(losses, i)
}

// measureUsualChange returns the median distance between consecutive losses around index i.
// Unlike a standard deviation, it is hardly affected by a trend or by other spikes.
func measureUsualChange(losses []float64, i int) float64 {
	first := max(0, i-spikeWindow)
	last := min(len(losses)-1, i+spikeWindow)
	changes := make([]float64, 0, last-first)
	for j := first; j < last; j++ {
		changes = append(changes, math.Abs(losses[j+1]-losses[j]))
	}
	rounding := math.Abs(losses[i]) * lossResolution
	return max(stats.Median(changes), rounding)
}

// findUsualLoss returns the median loss of the steps before one, or nil if none is recorded.
func findUsualLoss(losses curves.Series, step ringleader.Step) *Number {
	i, _ := slices.BinarySearch(losses.Steps, step)
	if i == 0 {
		return nil
	}
	return new(Number(medianBefore(losses.Values, i)))
}

// findLargestSpike returns the step with the largest rise that exceeds factor times the usual
// change, or 0 if there is none. With the factor 0, every rise counts.
func findLargestSpike(losses curves.Series, factor float64) ringleader.Step {
	var step ringleader.Step
	var largest float64
	for i := 1; i < len(losses.Steps); i++ {
		rise := measureRise(losses.Values, i)
		if rise > largest && rise > factor*measureUsualChange(losses.Values, i) {
			largest = rise
			step = losses.Steps[i]
		}
	}
	return step
}

// checkForNoise returns a warning about the step with the largest spike. It returns nil if that
// spike stands out, or if the curve is too short to tell.
func checkForNoise(losses curves.Series, largest ringleader.Step) *Noise {
	if len(losses.Steps) < minNoiseSteps {
		return nil
	}
	clearer := findLargestSpike(losses, noiseFactor)
	if clearer == largest {
		return nil
	}
	i, _ := slices.BinarySearch(losses.Steps, largest)
	noise := &Noise{UsualChange: Number(measureUsualChange(losses.Values, i))}
	if clearer > 0 {
		noise.Clearer = &Spike{Step: clearer, Loss: findValue(losses, clearer), UsualLoss: findUsualLoss(losses, clearer)}
	}
	return noise
}
