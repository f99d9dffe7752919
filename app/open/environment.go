package open

import "os"

// FromEnvironment returns an opener with the credentials and the variables of this process.
func FromEnvironment() Opener {
	return Opener{Stores: Stores{Getenv: os.Getenv}, Environment: os.Environ()}
}
