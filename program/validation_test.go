package program

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringleader-dev/ringleader/internal/testkit/pythontest"
	"github.com/ringleader-dev/ringleader/job"
)

// plateau has an evaluate that compares the model with that of a plain loop which validates.
const plateau = `
def make_parts(model):
    sgd = torch.optim.SGD(model.parameters(), lr=0.3)
    return sgd, torch.optim.lr_scheduler.ReduceLROnPlateau(sgd, factor=0.5, patience=0, threshold=0.3)

def evaluate(trained, config, step):
    plain = model(config)
    sgd, scheduler = make_parts(plain)
    for i in range(1, step + 1):
        with torch.enable_grad():
            plain.zero_grad()
            (loss(plain, X) / len(X)).backward()
        sgd.step()
        if i % 2 == 0:
            scheduler.step(loss(plain, X[:5]))
    distance = max((a - b).abs().max() for a, b in zip(plain.parameters(), trained.parameters()))
    return {"val_loss": loss(trained, X[:5]), "distance": distance, "rate": sgd.param_groups[0]["lr"]}
`

// TestPlateau: however a program asks for the metric, it has the weights of a plain loop, and the
// same bits in a gang.
func TestPlateau(t *testing.T) {
	s := newStudio(t, pythontest.Torch(t))
	const parts = "def optimizer(model, config):\n    sgd, scheduler = make_parts(model)\n    return "
	const update = "sgd, scheduler\ndef update(model, parts, %):\n    if metrics: parts[1].step(metrics['val_loss'])\n    parts[0].step()"
	options := func(code string, every job.Period) Options {
		o := s.recipeOptions(readProgram(t, "base") + plateau + parts + code)
		o.What.Validation.Every = every
		return o
	}
	for _, code := range []string{
		strings.Replace(update, "%", "metrics", 1),
		strings.Replace(update, "%", "metrics=None", 1),
		"{'optimizer': sgd, 'lr_scheduler': {'scheduler': scheduler, 'monitor': 'val_loss'}}",
		"{'optimizer': sgd, 'lr_scheduler': scheduler, 'monitor': 'val_loss'}",
	} {
		p, err := s.open(t, options(code, 2))
		noError(t, err)
		alone, g := newTrainer(t, p, 1), newGang(t, p, 3)
		noError(t, errors.Join(g.trainTo(t, p.steps)...))
		if a, b := alone.finish(t).Digest(), g[1].finish(t).Digest(); a != b {
			t.Errorf("%s: digest %s alone, and %s in a gang", code, a, b)
		}
		if got := alone.evaluate(t); got["distance"] > 1e-5 || got["rate"] > 0.1 {
			t.Errorf("%s: %v; want the weights of a loop that has lowered its rate twice", code, got)
		}
	}
	for want, o := range map[string]Options{
		"want what.validate.every":            options(strings.Replace(update, "%", "metrics", 1), 0),
		"want accuracy, by which the job dec": options("{'optimizer': sgd, 'lr_scheduler': scheduler, 'monitor': 'accuracy'}", 2),
	} {
		if got := s.findError(t, o); !strings.Contains(got, want) {
			t.Errorf("%s; want %q", got, want)
		}
	}
}
