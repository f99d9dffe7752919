package sandbox

import (
	"os"
	"slices"
	"testing"
)

func TestDotEntriesAreHidden(t *testing.T) {
	dir := makeTree(t, "home/.netrc -> dotfiles/netrc", "home/dotfiles/netrc", "home/.docker/config.json", "home/.profile", "home/profile.py",
		"home/.local/lib/package", "home/.pyenv/bin/python3", "home/.config/uv/uv.toml", "home/.config/gh/hosts.yml", "home/.data -> ../disk", "disk/rows",
		"home/.cache/huggingface/token", "home/.cache/huggingface/hub/model")
	s := New(Config{Environment: []string{"HOME=" + dir + "/home", "PATH=" + dir + "/home/.pyenv/bin:" + dir + "/home/.docker"}, Allow: []string{dir + "/home/.config/uv"}})
	sh := startShell(t, s, dir, Access{})
	sh.cannot("cat home/.netrc", "cat home/dotfiles/netrc", "cat home/.docker/config.json", "cat home/.profile", "cat home/.config/gh/hosts.yml",
		"cat home/.cache/huggingface/token")
	sh.can("cat ~/profile.py ~/.local/lib/package ~/.pyenv/bin/python3 ~/.config/uv/uv.toml ~/.data/rows ~/.cache/huggingface/hub/model",
		"test ! -e ~/.netrc -a ! -e ~/.config/gh -a ! -e ~/.cache/huggingface/token", "mkdir ~/.cache/huggingface/datasets ~/.cache/torch",
		"echo >~/.cache/huggingface/hub/new && test -e home/.cache/huggingface/hub/new")
}

func TestOnlyPackagesOfLocalAreShown(t *testing.T) {
	dir := makeTree(t, "home/.local -> ../disk/local", "disk/local/lib/package", "disk/local/bin/tool", "disk/local/state/history",
		"disk/local/share/uv/credentials/credentials.toml", "disk/local/share/uv/python/3.15/lib", "disk/local/share/keyrings/login",
		"disk/local/share/virtualenvs/study/bin/python3", "disk/local/share/voices/model", "data/uv/credentials/credentials.toml")
	s := New(Config{
		Environment: []string{"HOME=" + dir + "/home", "PATH=" + dir + "/home/.local/share/virtualenvs/study/bin", "XDG_DATA_HOME=" + dir + "/data"},
		Allow:       []string{dir + "/home/.local/share/voices"},
	})
	sh := startShell(t, s, dir, Access{})
	sh.cannot("cat home/.local/share/uv/credentials/credentials.toml", "cat disk/local/share/keyrings/login", "cat home/.local/state/history",
		"cat data/uv/credentials/credentials.toml")
	sh.can("cat ~/.local/lib/package ~/.local/bin/tool ~/.local/share/uv/python/3.15/lib ~/.local/share/voices/model",
		"cat home/.local/share/virtualenvs/study/bin/python3", "mkdir ~/.local/share/new ~/.local/state && test ! -e home/.local/share/new")
}

func TestHuggingFaceFolderIsMirrored(t *testing.T) {
	dir := makeTree(t, "hf/token", "hf/hub/model", "own/x")
	environment := []string{"HOME=" + dir + "/home", "HF_HOME=" + dir + "/hf"}
	s := New(Config{Environment: environment})
	changed, err := s.mirrorFolders(dir+"/own", environment, s.findHidden(""))
	noError(t, err)
	entries, err := os.ReadDir(lookUp(changed, "HF_HOME"))
	if err != nil || len(entries) != 1 || entries[0].Name() != "hub" || !s.Hides(dir+"/hf/token") {
		t.Errorf("the program's HF_HOME has %v, %v; expected only hub, and a hidden token", entries, err)
	}
}

// A job chooses its executable, so only a Python keeps its folders visible.
func TestOnlyInterpretersKeepTheirDotEntries(t *testing.T) {
	dir := makeTree(t, "home/.venv/bin/python -> ../../.pyenv/python3.12", "home/.pyenv/python3.12", "home/.docker/plugin", "python -> home/.docker/plugin")
	for executable, expected := range map[string][]string{"home/.venv/bin/python": {".docker"}, "python": {".docker", ".pyenv", ".venv"}} {
		hidden := listDotEntries([]string{"HOME=" + dir + "/home"}, dir+"/"+executable)
		for _, name := range []string{".docker", ".pyenv", ".venv"} {
			if isHidden := slices.Contains(hidden, dir+"/home/"+name); isHidden != slices.Contains(expected, name) {
				t.Errorf("with %s, %s is hidden: %t", executable, name, isHidden)
			}
		}
	}
}
