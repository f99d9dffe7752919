package sandbox

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// secrets are parts of the names of environment variables that a program must not get.
var secrets = []string{
	"AWS_", "RINGLEADER_", "TOKEN", "SECRET", "PASSWORD", "PASSWD", "CREDENTIAL", "API_KEY", "PRIVATE",
	"ACCESS_KEY", "MINIO_ROOT_",
}

// harmless are words that only look like those of secrets.
var harmless = strings.NewReplacer("TOKENIZER", "", "MAX_TOKENS", "", "NEW_TOKENS", "", "NUM_TOKENS", "", "TOKENS_PER_", "")

// IsSecret tells whether a program must not get an entry NAME=VALUE of the environment.
func IsSecret(entry string) bool {
	name, _, _ := strings.Cut(entry, "=")
	name = harmless.Replace(strings.ToUpper(name))
	return slices.ContainsFunc(secrets, func(part string) bool { return strings.Contains(name, part) })
}

// FindCredentials returns the usual places of credentials for a process with this environment. They
// need not exist.
func FindCredentials(environment []string) []string {
	places := []string{
		"/etc/ringleader", "/run/credentials", // systemd
		"/run/secrets", "/var/run/secrets", // Docker and Kubernetes
		"/run/user/" + strconv.Itoa(os.Getuid()), // keyrings, and the user's service manager
	}
	addFolder := func(parent, name string, files ...string) {
		if parent == "" {
			return
		}
		folder := resolve(filepath.Join(parent, name))
		places = append(places, filepath.Join(parent, name))
		for _, file := range files {
			if target := resolve(filepath.Join(folder, file)); filepath.Dir(target) != folder {
				places = append(places, target) // a link leads out of the folder
			}
		}
	}
	addHuggingFace := func(parent, name string) { // its folder also has models, which programs need
		if parent != "" {
			places = append(places, filepath.Join(parent, name, "token"), filepath.Join(parent, name, "stored_tokens"))
		}
	}
	for _, home := range []string{lookUp(environment, "HOME"), findOwnHome()} {
		addFolder(home, ".config/ringleader", "token")
		addFolder(home, ".aws", "config", "credentials")
		addFolder(home, ".kube", "config")
		addFolder(home, ".ssh")
		addFolder(home, ".local/share/uv/credentials", "credentials.toml")
		addHuggingFace(home, ".cache/huggingface")
	}
	addHuggingFace(lookUp(environment, "XDG_CACHE_HOME"), "huggingface")
	addHuggingFace(lookUp(environment, "HF_HOME"), ".")
	if token := lookUp(environment, "HF_TOKEN_PATH"); token != "" {
		places = append(places, token, filepath.Join(filepath.Dir(token), "stored_tokens"))
	}
	addFolder(lookUp(environment, "XDG_CONFIG_HOME"), "ringleader", "token")
	addFolder(lookUp(environment, "XDG_DATA_HOME"), "uv/credentials", "credentials.toml")
	addFolder(lookUp(environment, "XDG_DATA_HOME"), "python_keyring")
	addFolder(lookUp(environment, "XDG_DATA_HOME"), "keyrings")
	for _, entry := range environment {
		// Such as AWS_CONFIG_FILE, CREDENTIALS_DIRECTORY and GOOGLE_APPLICATION_CREDENTIALS.
		name, value, _ := strings.Cut(entry, "=")
		if IsSecret(entry) && (strings.HasSuffix(name, "_FILE") || strings.Contains(name, "CREDENTIALS")) {
			places = append(places, strings.TrimSpace(value))
		}
	}
	return places
}

// lookUp returns the value of a variable in an environment, or "".
func lookUp(environment []string, name string) (value string) {
	for _, entry := range environment {
		if v, found := strings.CutPrefix(entry, name+"="); found {
			value = v
		}
	}
	return value
}
