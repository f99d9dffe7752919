package sandbox

import (
	"os"
	"os/user"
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

// findCredentials returns the usual places of credentials for a process with this environment. They
// need not exist.
func findCredentials(environment []string) []string {
	places := []string{
		"/etc/ringleader", "/run/credentials", // systemd
		"/run/secrets", "/var/run/secrets", // Docker and Kubernetes
		"/run/user/" + strconv.Itoa(os.Getuid()), // keyrings, and the user's service manager
	}
	homes := []string{lookUp(environment, "HOME")}
	if self, err := user.Current(); err == nil {
		homes = append(homes, self.HomeDir)
	}
	for _, home := range homes {
		for _, name := range []string{".config/ringleader", ".aws", ".ssh", ".kube"} {
			if home != "" {
				places = append(places, filepath.Join(home, name))
			}
		}
	}
	if config := lookUp(environment, "XDG_CONFIG_HOME"); config != "" {
		places = append(places, filepath.Join(config, "ringleader"))
	}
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
