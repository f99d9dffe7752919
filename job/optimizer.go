package job

import (
	"fmt"
	"reflect"

	"github.com/ringleader-dev/ringleader/job/internal/check"
)

// Optimizer describes the update. Fields that the named optimizer does not have are 0.
type Optimizer struct {
	// adamw, adam (without weight decay), sgd, lion, or program, which has none of the other fields
	Name  string  `yaml:"name" json:"name"`
	LR    float64 `yaml:"lr" json:"lr"`
	Beta1 float64 `yaml:"beta1" json:"beta1"` // not for sgd
	Beta2 float64 `yaml:"beta2" json:"beta2"` // not for sgd
	Eps   float64 `yaml:"eps" json:"eps"`     // for adamw and adam
	// on matrices only; sgd adds it to the gradient, the others decouple it
	WeightDecay float64 `yaml:"weight_decay" json:"weight_decay"`
	Schedule    string  `yaml:"schedule" json:"schedule"` // cosine, linear or constant
	Warmup      float64 `yaml:"warmup" json:"warmup"`     // fraction of the steps
	Clip        float64 `yaml:"clip" json:"clip"`         // global norm; 0 = none

	Momentum float64 `yaml:"momentum" json:"momentum,omitzero"` // for sgd
	Nesterov bool    `yaml:"nesterov" json:"nesterov,omitzero"` // for sgd
	// other values of LR and WeightDecay for some parameters
	Groups ParameterGroups `yaml:"groups" json:"groups,omitzero"`
}

// Values of Optimizer.Name.
const (
	AdamW = "adamw"
	Adam  = "adam"
	SGD   = "sgd"
	Lion  = "lion"
	// OfProgram leaves the update to the functions optimizer and update of what.program.
	OfProgram = "program"
)

// IsAdam tells whether the optimizer is Adam or AdamW, which have two moments.
func (o *Optimizer) IsAdam() bool { return o.Name == AdamW || o.Name == Adam }

// AbsentFields returns the fields of a job file that the named optimizer does not have.
func (o *Optimizer) AbsentFields() []string {
	switch o.Name {
	case OfProgram:
		return []string{"lr", "beta1", "beta2", "eps", "weight_decay", "schedule", "warmup", "clip"}
	case SGD:
		return []string{"beta1", "beta2", "eps"}
	case Lion:
		return []string{"eps"}
	}
	return nil
}

// CanContinue tells whether the moments of an earlier optimizer mean the same to this one.
func (o *Optimizer) CanContinue(earlier *Optimizer) bool {
	return o.Name == earlier.Name || o.IsAdam() && earlier.IsAdam()
}

// setDefaultsOfName replaces the defaults of AdamW in the fields that are open. The defaults of sgd
// are those of torch.optim.SGD, and those of lion are its authors'.
func (o *Optimizer) setDefaultsOfName(open func(field string) bool) {
	set := func(name string, field *float64, value float64) {
		if open("what.optimizer." + name) {
			*field = value
		}
	}
	var defaults Optimizer
	switch o.Name {
	case Adam:
		defaults = *o
	case SGD:
		defaults = Optimizer{LR: 1e-3}
	case Lion:
		defaults = Optimizer{LR: 1e-4, Beta1: .9, Beta2: .99}
	case OfProgram:
		set("warmup", &o.Warmup, 0)
		set("clip", &o.Clip, 0)
		if open("what.optimizer.schedule") {
			o.Schedule = ""
		}
	default:
		return
	}
	set("lr", &o.LR, defaults.LR)
	set("beta1", &o.Beta1, defaults.Beta1)
	set("beta2", &o.Beta2, defaults.Beta2)
	set("eps", &o.Eps, defaults.Eps)
	set("weight_decay", &o.WeightDecay, 0)
}

// maxLR returns the largest learning rate. The updates of sgd are not normalized, so small
// gradients may need a rate above 1.
func (o *Optimizer) maxLR() float64 {
	if o.Name == SGD {
		return 100
	}
	return 1
}

func (c *checker) checkOptimizer(o *Optimizer) {
	const at = "what.optimizer."
	if o.Name == OfProgram {
		c.checkOptimizerOfProgram(o)
		return
	}
	known := len(c.listErrors())
	c.CheckChoice(at+"name", o.Name, AdamW, Adam, SGD, Lion, OfProgram)
	isNamed := known == len(c.listErrors())
	// check checks a field that only some optimizers have.
	check := func(field string, has bool, x float64, ok bool, want string) {
		if has {
			c.CheckNumber(at+field, x, ok, want)
		} else if isNamed && x != 0 {
			c.AddError(at+field, "is %g; want 0 or no value, because the optimizer %s has no %s", x, o.Name, field)
		}
	}
	const fraction = "at least 0, less than 1"
	c.CheckNumber(at+"lr", o.LR, o.LR > 0 && o.LR <= o.maxLR(), fmt.Sprintf("more than 0, at most %g", o.maxLR()))
	check("beta1", o.Name != SGD, o.Beta1, o.Beta1 >= 0 && o.Beta1 < 1, fraction)
	check("beta2", o.Name != SGD, o.Beta2, o.Beta2 >= 0 && o.Beta2 < 1, fraction)
	check("eps", o.IsAdam(), o.Eps, o.Eps >= 1e-16 && o.Eps <= .01, "at least 1e-16, at most 0.01")
	check("momentum", o.Name == SGD, o.Momentum, o.Momentum >= 0 && o.Momentum < 1, fraction)
	if o.Nesterov && (o.Name != SGD || o.Momentum == 0) {
		c.AddError(at+"nesterov", "is true; want false, or the optimizer sgd with a momentum above 0")
	}
	c.checkDecay(at+"weight_decay", o.WeightDecay, o)
	c.CheckChoice(at+"schedule", o.Schedule, "cosine", "constant", "linear")
	c.CheckNumber(at+"warmup", o.Warmup, o.Warmup >= 0 && o.Warmup < 1, "a fraction of the steps: "+fraction)
	c.CheckNumber(at+"clip", o.Clip, o.Clip >= 0 && o.Clip <= 1e6, "a norm, at most 1e6, or 0 for none")
	c.checkGroups(at+"groups", o)
}

// checkOptimizerOfProgram refuses each field but the name, since none would have an effect.
func (c *checker) checkOptimizerOfProgram(o *Optimizer) {
	for field, value := range reflect.ValueOf(*o).Fields() {
		if field.Name != "Name" && !value.IsZero() {
			c.AddError("what.optimizer."+field.Tag.Get("yaml"), "is %s; want no value, because the program has its own "+
				"optimizer: pass values to it in what.program.config", check.ClipText(fmt.Sprint(value)))
		}
	}
}

func (c *checker) checkDecay(field string, decay float64, o *Optimizer) {
	if o.Name == Adam && decay != 0 {
		c.AddError(field, "is %g; want 0 for the optimizer adam, or the optimizer adamw", decay)
	}
	c.CheckNumber(field, decay, decay >= 0 && decay <= 1, "at least 0, at most 1")
}
