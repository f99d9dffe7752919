package runstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/checkpoints/runstore/kept"
)

// Link is a symbolic link that leads to a checkpoint, or to one of its files. If both are in one
// store, pruning spares the checkpoint.
type Link struct {
	Name       string // relative to the folder that was searched
	Checkpoint string // the name of its directory
}

// ListLinks returns the links in and below a place. Only a folder has any. A link's own text counts
// as well as its target, since other machines may mount the store elsewhere.
func ListLinks(url string) (links []Link, _ error) {
	root := findFolder(FindPlace(url))
	if root == "" {
		return nil, nil
	}
	err := filepath.WalkDir(root, func(name string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
			return nil // a listing of the store skips these too
		} else if err != nil || entry.Type() != fs.ModeSymlink {
			return err
		}
		text, _ := os.Readlink(name)
		target, _ := filepath.EvalSymlinks(name) // empty if the link leads nowhere
		elements := strings.Split(text+"/"+target, "/")
		for i, element := range elements {
			if checkpoints.IsDir(element) && slices.Index(elements, element) == i {
				links = append(links, Link{strings.TrimPrefix(name, root+"/"), element})
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("look for links: %w", err)
	}
	return links, nil
}

// SpareLinked spares the checkpoints to which links lead.
func (p *Pruning) SpareLinked(links []Link) {
	names := map[string]string{}
	for _, l := range links {
		names[l.Checkpoint] = l.Name
	}
	for i, c := range p.Checkpoints {
		if link := names[c.Directory]; link != "" && c.Spared == "" {
			p.Checkpoints[i].Spared = "the link " + link + " names it"
		}
	}
}

// KeepLinked gives the checkpoint of a link a mark, in a copy of its store that lacks the link. It
// writes nothing if a mark lists the checkpoint already, or if pruning cannot take it.
func KeepLinked(ctx context.Context, store checkpoints.Store, l Link) error {
	n, err := Resolver{}.ResolveIn(ctx, store, l.Checkpoint, Request{})
	if err != nil {
		return err
	}
	marks, err := kept.Read(ctx, store) // unlike ResolveIn, it fails if the store cannot be listed
	if err != nil || n.Run == nil {
		return err
	}
	for _, m := range marks {
		switch {
		case m.Job != "": // it goes when the job is no longer kept
		case slices.Contains(m.Checkpoints, l.Checkpoint):
			return nil
		case m.Problem != nil && m.Name == kept.NameRun(n.Number):
			return fmt.Errorf("read %s: %w", m.Name, m.Problem)
		}
	}
	_, err = n.Keep(ctx)
	return err
}
