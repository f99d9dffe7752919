package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringleader-dev/ringleader/app/cli"
	"github.com/ringleader-dev/ringleader/app/open"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/runname"
	"github.com/ringleader-dev/ringleader/coordinator/client"
	"github.com/ringleader-dev/ringleader/internal/exitcode"
	"github.com/ringleader-dev/ringleader/internal/place"
	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// storeMove holds the arguments and flags of coordinator move-stores.
type storeMove struct {
	from, to                  place.Place
	yes, allowMissing, asJSON bool
}

// movedJob is one row of the table that coordinator move-stores prints.
type movedJob struct {
	ID       string `json:"id"`
	Store    string `json:"store"`
	NewStore string `json:"new_store"`
	Problem  string `json:"problem,omitempty"` // why the copy of its files is incomplete
	Moved    bool   `json:"moved"`
}

func coordinatorMoveStores() *cobra.Command {
	var m storeMove
	cmd := &cobra.Command{
		Use: "move-stores FROM TO", Short: "Point the cluster's jobs at a copy of their stores",
		Long: `
Copy all that lies below FROM to TO first; each is a folder or an s3:// URL. The command
checks the copy from this machine, lists the jobs, and changes them only with --yes. It
refuses while one of them trains, and copies and deletes nothing. If the copy lacks a link
that protects a checkpoint from pruning, the command marks that run as kept. If it is
interrupted, run it again.`,
		Example: "  ringleader coordinator move-stores /shared/stores s3://bucket/stores\n" +
			"  ringleader coordinator move-stores /shared/stores s3://bucket/stores --yes",
	}
	cmd.Flags().BoolVar(&m.yes, "yes", false, "change the jobs, instead of only listing them")
	cmd.Flags().BoolVar(&m.allowMissing, "allow-missing", false, "also move the jobs whose files TO lacks, for example because they are lost")
	cli.AddJSONSwitch(cmd, &m.asJSON)
	return clusterCommand(cmd, nil, func(ctx context.Context, cl *client.Client, args []string, out io.Writer) error {
		var errFrom, errTo error
		m.from, errFrom = place.FromHere(args[0])
		m.to, errTo = place.FromHere(args[1])
		if err := cmp.Or(errFrom, errTo); err != nil {
			return exitcode.With(exitcode.Usage, errors.New(printable.HideCredentials(err.Error())))
		}
		return m.moveJobs(ctx, cl, out)
	})
}

func (m *storeMove) moveJobs(ctx context.Context, cl *client.Client, out io.Writer) error {
	plan, err := cl.PlanRelocation(ctx, m.from.String(), m.to.String())
	if err != nil {
		return err
	}
	list, lacking, err := m.checkCopies(ctx, plan)
	if err != nil {
		return open.WithStoreCode(err)
	}
	switch {
	case len(plan) == 0:
		fmt.Fprintf(stderr, "No job has files below %s.\n", m.from)
	case lacking > 0 && !m.allowMissing:
		err = exitcode.With(exitcode.Input, fmt.Errorf("%s lacks files of %d jobs, so nothing was changed; "+
			"complete the copy, or pass --allow-missing if they are lost", m.to, lacking))
	case !m.yes:
		err = m.replaceLinks(ctx)
		fmt.Fprintln(stderr, "Nothing was changed. To move these jobs, repeat the command with --yes.")
	default:
		if err := m.replaceLinks(ctx); err != nil {
			return err
		}
		if err := cl.RelocateJobs(ctx, m.from.String(), m.to.String(), plan); err != nil {
			return err
		}
		for i := range list {
			list[i].Moved = true
		}
	}
	return errors.Join(err, cli.PrintList(out, m.asJSON, list, "JOB\tNEW STORE\tRESULT", func(j movedJob) string {
		result := cmp.Or(j.Problem, "to move")
		if j.Moved {
			result = "moved"
		}
		return j.ID + "\t" + printable.Escape(j.NewStore) + "\t" + printable.Escape(result)
	}))
}

// replaceLinks marks the checkpoints that a link protects below FROM, if the copy has lost the
// link. Without --yes it only names them.
func (m *storeMove) replaceLinks(ctx context.Context) error {
	links, unread := runstore.ListLinks(m.from.String())
	if unread != nil { // the old disk may be gone
		fmt.Fprintln(stderr, "ringleader: warning: links in FROM get no marks:", printable.Escape(unread.Error()))
	}
	if len(links) == 0 {
		return nil
	}
	copied, err := runstore.ListLinks(m.to.String())
	if err != nil {
		return open.WithStoreCode(fmt.Errorf("TO: %w", err))
	}
	for _, l := range links {
		if slices.Contains(copied, l) {
			continue
		}
		// A link protects a checkpoint of any store around it.
		for store := m.to.Join(l.Name).Parent(); store.Within(m.to); store = store.Parent() {
			if err := m.replaceLink(ctx, store, l); err != nil {
				return open.WithStoreCode(fmt.Errorf("the link %s protects %s from pruning, but the copy lacks the link and cannot be marked, "+
					"so no job was moved; run `ringleader checkpoint keep` on that checkpoint, or remove the link: %w",
					m.from.Join(l.Name), store.Join(l.Checkpoint), err))
			}
			if store == m.to {
				break
			}
		}
	}
	return nil
}

// replaceLink marks the checkpoint of a link in the store at a place, if that store has it.
func (m *storeMove) replaceLink(ctx context.Context, at place.Place, l runstore.Link) error {
	store, err := opener.Stores.OpenStore(ctx, at.String())
	if err == nil {
		defer store.Close()
		_, err = store.Stat(ctx, path.Join(l.Checkpoint, checkpoints.ManifestName))
	}
	if errors.Is(err, checkpoints.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	outcome := "will be marked"
	if m.yes {
		if err := runstore.KeepLinked(ctx, store, l); err != nil {
			return err
		}
		outcome = "is marked"
	}
	fmt.Fprintln(stderr, printable.Escape(fmt.Sprintf("The copy lacks the link %s, so %s %s as kept.", l.Name, at.Join(l.Checkpoint), outcome)))
	return nil
}

// checkCopies checks that the files of each job in the plan have been copied to TO. It returns a
// row for each job, and the number of jobs whose copy is incomplete.
func (m *storeMove) checkCopies(ctx context.Context, plan []*rpcpb.Relocation) (list []movedJob, lacking int, _ error) {
	list = []movedJob{}
	if len(plan) == 0 {
		return list, 0, nil
	}
	copied, err := listSizes(ctx, m.to)
	if err != nil {
		return nil, 0, fmt.Errorf("TO: %w", err)
	}
	original, err := listSizes(ctx, m.from)
	if err != nil { // the old disk may be gone
		fmt.Fprintln(stderr, "ringleader: warning: the copy is not compared with FROM:", printable.Escape(err.Error()))
	}
	c := storeCopy{storeMove: m, original: original, copied: copied, names: slices.Sorted(maps.Keys(original))}
	for _, j := range plan {
		row := movedJob{ID: j.Id, Store: j.Store, NewStore: place.Of(j.Store).Move(m.from, m.to).String()}
		if err := c.checkJob(ctx, j); errors.Is(err, checkpoints.ErrUnavailable) {
			return nil, 0, err
		} else if err != nil {
			row.Problem = err.Error()
			lacking++
		}
		list = append(list, row)
	}
	return list, lacking, nil
}

// listSizes maps the relative name of each file below a folder or an S3 prefix to its size.
func listSizes(ctx context.Context, at place.Place) (map[string]int64, error) {
	store, err := opener.Stores.OpenStore(ctx, at.String())
	if err != nil {
		return nil, err
	}
	defer store.Close()
	files, err := store.List(ctx, "")
	sizes := map[string]int64{}
	for _, f := range files {
		sizes[f.Name] = f.Size
	}
	return sizes, err
}

// storeCopy compares the files below FROM (the original) with those below TO (the copy). If the
// old disk is gone or cannot be read, the original has no files.
type storeCopy struct {
	*storeMove
	original, copied map[string]int64 // the sizes of the files, by relative name
	names            []string         // the keys of original, sorted
}

// nameBelow returns the path of url relative to FROM. url must be FROM or lie below it.
func (c storeCopy) nameBelow(url string) string {
	return strings.TrimPrefix(place.Of(url).String()[len(c.from.String()):], "/")
}

// checkJob returns an error if the copy lacks a file of a job's store, or something else below FROM
// that the job needs. It also checks the job's newest and best checkpoints against their manifests,
// which works even if the original is gone.
func (c storeCopy) checkJob(ctx context.Context, j *rpcpb.Relocation) error {
	if place.Of(j.Store).Within(c.from) {
		store := c.nameBelow(j.Store)
		count, err := c.compareFolder(store)
		if err != nil {
			return err
		}
		for _, dir := range j.Results {
			manifest := path.Join(store, dir, checkpoints.ManifestName)
			if _, isThere := c.original[manifest]; count > 0 && !isThere {
				continue // the original lacks it too: a later job's retention has deleted it
			}
			if err := c.checkCheckpoint(ctx, path.Join(store, dir)); err != nil {
				return err
			}
		}
	}
	for _, url := range j.Needs {
		if err := c.checkNeeded(ctx, url); err != nil {
			return err
		}
	}
	return nil
}

// checkNeeded checks the copy of something that a job depends on: the checkpoint or the run from
// which it starts, or the zip archive of its code.
func (c storeCopy) checkNeeded(ctx context.Context, url string) error {
	name := c.nameBelow(url)
	size, wasThere := c.original[name]
	switch got, isThere := c.copied[name]; {
	case checkpoints.IsDir(name):
		return c.checkCheckpoint(ctx, name)
	case path.Ext(name) != ".zip":
		_, err := c.compareFolder(c.nameBelow(cmp.Or(runname.Parse(url).Run, url)))
		return err
	case wasThere && got != size, len(c.original) == 0 && !isThere:
		return fmt.Errorf("%s is missing or incomplete", c.to.Join(name))
	}
	return nil
}

// compareFolder checks that each file in a folder of the original has a copy of the same size. It
// returns how many files it has compared.
func (c storeCopy) compareFolder(folder string) (count int, _ error) {
	prefix := strings.TrimPrefix(folder+"/", "/")
	first, _ := slices.BinarySearch(c.names, prefix)
	for _, name := range c.names[first:] {
		if !strings.HasPrefix(name, prefix) {
			break
		}
		if size, isThere := c.copied[name]; !isThere || size != c.original[name] {
			return count, fmt.Errorf("%s is missing or incomplete", c.to.Join(name))
		}
		count++
	}
	return count, nil
}

// checkCheckpoint checks that the copy of a checkpoint has every file that its manifest lists, with
// the right size. It does not read the files.
func (c storeCopy) checkCheckpoint(ctx context.Context, dir string) error {
	store, err := opener.Stores.OpenStore(ctx, c.to.String())
	if err != nil {
		return err
	}
	defer store.Close()
	manifest, _, err := checkpoints.ReadManifest(ctx, store, dir)
	if err != nil {
		return err
	}
	if checkpoints.Dir(manifest.Step, manifest.State) != path.Base(dir) {
		return fmt.Errorf("%s is a different checkpoint", c.to.Join(dir))
	}
	for _, f := range manifest.Files {
		if name := path.Join(dir, f.Name); c.copied[name] != f.Size {
			return fmt.Errorf("%s is missing or incomplete", c.to.Join(name))
		}
	}
	return nil
}
