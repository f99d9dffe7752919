package debugging

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints/curves"
)

// makeLosses returns a falling curve with 10 % noise, to which some spikes are added.
func makeLosses(seed uint64, steps ringleader.Step, spikes map[ringleader.Step]float64) curves.Series {
	random := rand.New(rand.NewPCG(seed, 0))
	var losses curves.Series
	for step := ringleader.Step(1); step <= steps; step++ {
		trend := math.Exp(-float64(step) / 200)
		noise := trend * random.NormFloat64() / 10
		losses.Steps = append(losses.Steps, step)
		losses.Values = append(losses.Values, trend+noise+spikes[step])
	}
	return losses
}

func TestRealSpikesGetNoWarning(t *testing.T) {
	for name, c := range map[string]struct {
		steps, want ringleader.Step
		spikes      map[ringleader.Step]float64
	}{
		"in the middle":      {1000, 500, map[ringleader.Step]float64{500: 1}},
		"at the second step": {1000, 2, map[ringleader.Step]float64{2: 5}},
		"at the last step":   {1000, 1000, map[ringleader.Step]float64{1000: 1}},
		"among other spikes": {1000, 310, map[ringleader.Step]float64{300: 4, 305: 4, 310: 5, 315: 4}},
		"in three steps":     {3, 2, map[ringleader.Step]float64{2: 5}},
	} {
		for seed := range uint64(20) {
			losses := makeLosses(seed, c.steps, c.spikes)
			step := findLargestSpike(losses, 0)
			noise := checkForNoise(losses, step)
			if step != c.want || noise != nil {
				t.Errorf("%s, seed %d: step %d with the warning %+v; want step %d without one", name, seed, step, noise, c.want)
			}
		}
	}
}

// TestNoiseGetsAWarning: early noise can be larger than a real spike late in the run.
func TestNoiseGetsAWarning(t *testing.T) {
	for clearer, spikes := range map[ringleader.Step]map[ringleader.Step]float64{0: nil, 900: {900: 0.03}} {
		for seed := range uint64(20) {
			losses := makeLosses(seed, 1000, spikes)
			x := Explanation{Step: findLargestSpike(losses, 0), Chosen: chosenAsSpike}
			x.Noise = checkForNoise(losses, x.Step)
			if x.Noise == nil || (x.Noise.Clearer != nil) != (clearer > 0) {
				t.Fatalf("seed %d: the warning is %+v; want one with the clearer step %d", seed, x.Noise, clearer)
			}
			var text strings.Builder
			x.printOutcome(&text)
			hasHint := strings.Contains(text.String(), fmt.Sprintf("--step %d,", clearer))
			if !strings.Contains(text.String(), "ordinary noise") || hasHint != (clearer > 0) {
				t.Errorf("seed %d, clearer step %d: the output is\n%s", seed, clearer, &text)
			}
		}
	}
}

func TestRoundingIsNoise(t *testing.T) {
	losses := makeLosses(0, 100, nil)
	for i := range losses.Values {
		losses.Values[i] = 1
	}
	losses.Values[50] = float64(math.Nextafter32(1, 2))
	noise := checkForNoise(losses, findLargestSpike(losses, 0))
	if noise == nil || noise.Clearer != nil {
		t.Errorf("the warning is %+v; want one without a clearer spike", noise)
	}
}
