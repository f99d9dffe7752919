package serving

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringleader-dev/ringleader/checkpoints"
)

// Runs that divide a generation write the same files of users as one run. None waits for another:
// a run that finds all files after its own completes the generation. If several do, they write the
// same bytes. The command line calls a share a part.

func (x *export) isOwnPart(k int) bool { return x.Shares > 0 && k%x.Shares == x.Share }

// makeShare writes this run's files of users, and reports the shares whose files are missing.
func (x *export) makeShare(ctx context.Context, v *previousVectors) error {
	if err := x.claimGeneration(ctx); err != nil {
		return err
	}
	if err := x.towers.Resize(ctx, x.Threads); err != nil {
		return err
	}
	files := (x.meta.Users-1)/x.PartUsers + 1
	if x.Share >= files {
		x.Note(fmt.Sprintf("part %d has no users, since they fill only %d files; a smaller --part-users makes more", x.Share, files))
	}
	x.total = 0
	for u := range x.meta.Users {
		if x.isOwnPart(u/x.PartUsers) && x.hasRow(u) {
			x.total++
		}
	}
	for k := range files {
		if !x.isOwnPart(k) {
			continue
		}
		if _, _, err := x.finishPart(ctx, v, k, false); err != nil {
			return err
		}
	}
	x.total = x.users
	x.report.Manifest = Manifest{Version: Version, Identity: x.id, Generation: x.id.Generation(), Users: x.users, Items: x.meta.Items}
	if err := x.findMissing(ctx, files); err != nil || len(x.report.Missing) == 0 {
		return err
	}
	var otherModels []string
	for _, id := range x.listUnfinished(ctx) {
		if id.Data != x.id.Data || id.Retired != x.id.Retired || id.AsOfMS != x.id.AsOfMS {
			x.Note(fmt.Sprintf("other parts have used another time or data set: %s is unfinished, with %s, and this part has %s. "+
				"They cannot complete each other; give all parts the same --as-of and --data", id.Generation(), id.describeInput(), x.id.describeInput()))
		} else if id.PartUsers == x.id.PartUsers {
			otherModels = append(otherModels, id.Generation())
		}
	}
	x.takeOverShares(ctx, files, otherModels)
	return nil
}

func (id *Identity) describeInput() string {
	data := fmt.Sprintf("%.12s", id.Data)
	if id.Retired != "" {
		data += fmt.Sprintf(" (retirements %.12s)", id.Retired)
	}
	return fmt.Sprintf("data %s as of %s", data, time.UnixMilli(id.AsOfMS).UTC().Format(time.RFC3339Nano))
}

// takeOverShares handles a run that got a new checkpoint between the shares of one array. If all
// missing shares have finished with other models, nobody else will write them, so this run does. If
// they only belong to an abandoned array, that costs time, and gives the same files.
func (x *export) takeOverShares(ctx context.Context, files int, others []string) {
	if len(others) == 0 {
		return
	}
	x.Note(fmt.Sprintf("other parts have used another checkpoint, in %s; the last part to end completes the files with its own. "+
		"To avoid that, give all parts one checkpoint instead of a run", strings.Join(others, " and ")))
	for k := range files {
		has := func(generation string) bool { return x.hasObject(ctx, generation+"/"+partName(k)+sumSuffix) }
		if slices.Contains(x.report.Missing, k%x.Shares) && !slices.ContainsFunc(others, has) {
			return
		}
	}
	x.report.Missing = nil
}

// listUnfinished returns the other generations that shares have begun and not completed.
func (x *export) listUnfinished(ctx context.Context) (generations []Identity) {
	claims, _ := x.Out.List(ctx, claimPrefix) // a writer may lack this right
	for _, claim := range claims {
		var id Identity
		text, err := checkpoints.ReadObject(ctx, x.Out, claim.Name, maxManifest)
		if err != nil || json.Unmarshal(text, &id) != nil || claim.Name == x.claimName() {
			continue
		}
		if !x.hasObject(ctx, id.Generation()+"/"+ManifestName) {
			generations = append(generations, id)
		}
	}
	return generations
}

func (x *export) hasObject(ctx context.Context, name string) bool {
	_, err := x.Out.Stat(ctx, name)
	return err == nil
}

const claimPrefix = "parts-"

// findMissing asks for each file, because a listing may lag behind.
func (x *export) findMissing(ctx context.Context, files int) error {
	r := &x.report
	for k := range files {
		if x.isOwnPart(k) || slices.Contains(r.Missing, k%x.Shares) {
			continue
		}
		if _, err := x.Out.Stat(ctx, r.Generation+"/"+partName(k)+sumSuffix); errors.Is(err, checkpoints.ErrNotExist) {
			r.Missing = append(r.Missing, k%x.Shares)
		} else if err != nil {
			return err
		}
	}
	slices.Sort(r.Missing)
	return nil
}

// claimName names the object with the identity of the first share. All runs with one model, data
// set and time have the same name. Without it, unequal shares would each wait in a generation of
// their own.
func (x *export) claimName() string {
	common := Identity{State: x.id.State, Job: x.id.Job, Data: x.id.Data, Retired: x.id.Retired, AsOfMS: x.id.AsOfMS}
	return claimPrefix + common.Generation() + ".json"
}

// claimGeneration makes this run the first share, or compares it with that.
func (x *export) claimGeneration(ctx context.Context) error {
	text, err := json.Marshal(&x.id)
	if err == nil {
		err = checkpoints.WriteObject(ctx, x.Out, x.claimName(), text, true)
	}
	if errors.Is(err, checkpoints.ErrExist) {
		return x.compareClaim(ctx)
	}
	return err
}

func (x *export) compareClaim(ctx context.Context) error {
	text, err := checkpoints.ReadObject(ctx, x.Out, x.claimName(), maxManifest)
	if errors.Is(err, checkpoints.ErrNotExist) {
		return nil // the others have just finished
	} else if err != nil {
		return err
	}
	var first Identity
	switch err = json.Unmarshal(text, &first); {
	case err != nil:
	case first.Numerics != x.id.Numerics:
		err = fmt.Errorf("numerics class %s; want %s", x.id.Numerics, first.Numerics)
	case first.PartUsers != x.id.PartUsers:
		err = fmt.Errorf("%d users in a file; want %d", x.id.PartUsers, first.PartUsers)
	case first.Generation() != x.id.Generation():
		err = errors.New("other terms of the score; want the same stored terms and --towers-only")
	default:
		return nil
	}
	return fmt.Errorf("part %d/%d differs from the first part: %w. To begin again with all parts, delete %s/%s",
		x.Share, x.Shares, err, x.Out.URL(), x.claimName())
}

// releaseClaim deletes the claim of this generation, which is complete.
func (x *export) releaseClaim(ctx context.Context) {
	if x.compareClaim(ctx) == nil {
		// A writer may lack this right, and readers ignore the claim.
		_ = x.Out.Delete(ctx, x.claimName())
	}
}
