package project

import (
	"maps"
	"path"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// findOutputs moves the files that native code or a child process has written from Read to Written.
// An editor may have saved a tracked file, which therefore needs more evidence. Any other file is
// only hashed either way.
func (c *capture) findOutputs() {
	l := c.loading
	for name, hadChild := range l.Changed {
		if !c.git.isTracked(name) || !isSmall(name) {
			continue
		}
		if content, _ := l.readFile(name); !hadChild || c.git.hasContent(name, content) {
			delete(l.Changed, name)
		}
	}
	l.Written = slices.AppendSeq(slices.Clip(l.Written), maps.Keys(l.Changed))
	l.Read = slices.DeleteFunc(slices.Clone(l.Read), func(name string) bool {
		_, isOutput := l.Changed[name]
		return isOutput
	})
}

// dropOutputs removes the files of the base that the loading has replaced, so that workers read
// them from the disk too.
func (c *capture) dropOutputs() {
	for _, name := range c.loading.Written {
		if name = c.nameFile(name); name == c.Main {
			continue
		}
		if c.Roles[name] != "" && isBelow(name, c.Project) {
			c.Project = ""
		}
		delete(c.files, name)
		delete(c.Roles, name)
		delete(c.Compared, name)
		delete(c.Built, name)
		delete(c.Made, name)
		delete(c.Listings, path.Dir(name))
	}
}

// addBuilt records what the loading has made, and the unstored files that it has only looked for.
func (c *capture) addBuilt() {
	l := c.loading
	c.HasOutputs = c.HasOutputs || len(l.Written) > 0
	if l.KeepsBase {
		return
	}
	c.ReadsBack = c.ReadsBack || l.ReadsBack
	made := map[string]bool{}
	for name := range l.Changed { // nothing says when native code or a child has written it
		made[name] = true
	}
	for _, name := range l.Built {
		made[name] = false
	}
	for _, name := range l.ListedLater {
		made[name] = true
	}
	for _, name := range sortByCrowding(slices.AppendSeq(slices.Concat(l.Built, l.Examined), maps.Keys(l.Changed))) {
		isListed, isMade := made[name]
		name = c.nameFile(name)
		if len(c.Built) < MaxFiles && c.isNew(name) && !c.isHidden(name) && c.isNear(name) && isSmall(name) {
			c.Built[name] = hashFile(name)
			if isMade {
				c.Made[name] = isListed
			}
		}
	}
}

// addPrepared sets Index.Prepared. It goes by the ctime, since `cp -p` and tar keep an old mtime.
func (c *capture) addPrepared() {
	l := c.loading
	if l.ScriptBegan.IsZero() || l.Base != nil {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(c.Compared)) {
		var status unix.Stat_t
		if unix.Stat(name, &status) == nil && time.Unix(status.Ctim.Unix()).After(l.ScriptBegan) {
			c.Prepared = append(c.Prepared, name)
		}
	}
}
