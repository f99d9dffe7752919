package device

import "fmt"

// SelfChecked is a device that compares its operators in bfloat16 with those in float32.
type SelfChecked interface {
	// BFloat16Fault returns an error that names an operator which misses its tolerance, or nil. The
	// device compares once, and then repeats the answer.
	BFloat16Fault() error
}

// BFloat16Optional is a device whose hardware may lack bfloat16.
type BFloat16Optional interface {
	// BFloat16Missing returns an error that says which hardware is needed, or nil.
	BFloat16Missing() error
}

// RequireBFloat16 returns an error if a device's hardware lacks bfloat16. It computes nothing.
func RequireBFloat16(d Device) error {
	if optional, ok := As[BFloat16Optional](d); ok {
		return optional.BFloat16Missing()
	}
	return nil
}

// CheckPrecision returns an error if no built-in model may compute on a device with this value of
// what.precision.
func CheckPrecision(d Device, precision string) error {
	if err := RequireBFloat16(d); err != nil && precision == "bfloat16" {
		return fmt.Errorf("what.precision bfloat16: %w; set what.precision to float32, or use another device", err)
	}
	if checked, ok := As[SelfChecked](d); ok && precision == "bfloat16" {
		if err := checked.BFloat16Fault(); err != nil {
			return fmt.Errorf("what.precision bfloat16: %s has failed its check: %w; want float32, or another device", d.Name(), err)
		}
	}
	return nil
}

// Advisor is a device that may lack something which it needs for its full speed.
type Advisor interface {
	// Advice names what is missing and how to get it, or is empty.
	Advice() string
}

// AdviceOf returns a note for those who compute a built-in model on a device, or an empty text.
func AdviceOf(d Device) string {
	if advisor, ok := As[Advisor](d); ok {
		return advisor.Advice()
	}
	return ""
}

// LateAdvisor is a device that may find out only while it computes that it is slowed down.
type LateAdvisor interface {
	// ReportAdvice makes the device call report at most once, from any goroutine, when that
	// happens. It replaces the function of an earlier call.
	ReportAdvice(report func(advice string))
}

// WatchAdvice passes on a device's advice: at once if it is known, and otherwise when it comes up.
func WatchAdvice(d Device, report func(advice string)) {
	if advice := AdviceOf(d); advice != "" {
		report(advice)
	}
	if advisor, ok := As[LateAdvisor](d); ok {
		advisor.ReportAdvice(report)
	}
}
