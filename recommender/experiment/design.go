// Package experiment assigns users to the arms of an A/B test, and reports its result. Design is
// for the server, and NewReport for the counts of a served log.
package experiment

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ringleader-dev/ringleader/internal/spelling"
)

// Design says which users get which arm.
type Design struct {
	Name string
	Arms []Arm // the first one is the control
	// Policies describes how the arms make their pages. Like other shares, another text begins a
	// new period of the experiment.
	Policies string
}

// Arm is a group of users.
type Arm struct {
	Name  string
	Share float64 // in percent
}

// mostArms bounds the rankers that a server loads.
const mostArms = 16

var nameForm = regexp.MustCompile(`^[\pL\pN][\pL\pN_.+-]{0,63}$`)

// NewDesign checks the names. Each of shares is ARM=PERCENT, and the arms without one divide the
// rest equally.
func NewDesign(name string, arms, shares []string) (*Design, error) {
	for _, n := range append([]string{name}, arms...) {
		if !nameForm.MatchString(n) {
			return nil, fmt.Errorf("name %q: want up to 64 letters, digits or signs of _.+-, the first of them no sign", n)
		}
	}
	if len(arms) < 2 || len(arms) > mostArms || len(slices.Compact(slices.Sorted(slices.Values(arms)))) < len(arms) {
		return nil, fmt.Errorf("arms %q: want 2 to %d, with different names", arms, mostArms)
	}
	given, sum := map[string]float64{}, 0.0
	for _, text := range shares {
		arm, number, _ := strings.Cut(text, "=")
		share, err := strconv.ParseFloat(strings.TrimSuffix(number, "%"), 64)
		if _, isRepeated := given[arm]; isRepeated || !slices.Contains(arms, arm) {
			return nil, fmt.Errorf("share %q: want at most one for each of the arms %s", text, strings.Join(arms, ", "))
		}
		if err != nil || !(share >= 0 && share <= 100) {
			return nil, fmt.Errorf("share %q: want ARM=PERCENT, from 0 to 100", text)
		}
		given[arm] = share
		sum += share
	}
	others := len(arms) - len(given)
	if sum > 100+shareError || others == 0 && sum < 100-shareError {
		return nil, fmt.Errorf("shares %s add up to %g percent: want 100, or less and an arm without a share, which gets the rest", strings.Join(shares, ", "), roundShare(sum))
	}
	d := &Design{Name: name}
	for _, arm := range arms {
		share, isGiven := given[arm]
		if !isGiven {
			share = max(0, 100-sum) / float64(others)
		}
		d.Arms = append(d.Arms, Arm{arm, roundShare(share)})
	}
	return d, nil
}

// shareError lets thirds that are rounded to four decimals add up.
const shareError = .001

func roundShare(share float64) float64 { return math.Round(share*1e4) / 1e4 }

// FormatShares returns all arms with their shares, as the served log has them.
func (d *Design) FormatShares() string {
	var parts []string
	for _, arm := range d.Arms {
		parts = append(parts, arm.Name+"="+strconv.FormatFloat(arm.Share, 'f', -1, 64))
	}
	return strings.Join(parts, ",")
}

// parseDesign reverses FormatShares.
func parseDesign(name, shares string) (*Design, error) {
	var arms []string
	parts := strings.Split(shares, ",")
	for _, part := range parts {
		arm, _, _ := strings.Cut(part, "=")
		arms = append(arms, arm)
	}
	return NewDesign(name, arms, parts)
}

// ListArms returns the names of the arms.
func (d *Design) ListArms() (names []string) {
	for _, arm := range d.Arms {
		names = append(names, arm.Name)
	}
	return names
}

// Assign returns the index of a user's arm.
//
// A hash gives each user a fixed point from 0 to 100. The second arm has the lowest points, the
// third arm the highest, and the control what lies between. So either of the two can grow without
// taking users from the other. Further arms follow the second one.
func (d *Design) Assign(user string) int {
	hash := sha256.Sum256([]byte(d.Name + "\n" + spelling.Canonical(strings.TrimSpace(user))))
	point := float64(binary.BigEndian.Uint64(hash[:])>>11) / (1 << 53) * 100
	end := 0.0
	for i := 1; i < len(d.Arms); i++ {
		if i == 2 {
			if point >= 100-d.Arms[i].Share {
				return i
			}
		} else if end += d.Arms[i].Share; point < end {
			return i
		}
	}
	return 0
}
