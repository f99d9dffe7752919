package client

import (
	"fmt"

	"github.com/ringleader-dev/ringleader/internal/printable"
	"github.com/ringleader-dev/ringleader/proto/rpcpb"
)

// FormatContinuation returns the shell command that continues a forgotten job, or an empty text if
// its store is unknown or gone.
func FormatContinuation(f *rpcpb.ForgottenJob) string {
	if f.Store == "" || f.StoreGone {
		return ""
	}
	words := []string{"ringleader", "job", "submit", "--resume", f.Store}
	if f.Program {
		words = append(words, "--allow-programs")
	}
	return printable.Command(words)
}

// DescribeForgotten tells an operator what has become of a forgotten job, and what to do.
func DescribeForgotten(f *rpcpb.ForgottenJob) string {
	text := "workers have trained " + f.Id
	if f.Owner != "" {
		text += " of " + f.Owner
	}
	text += ", which this cluster does not know"
	switch {
	case f.Store == "":
		return text + "; they have not named its store. " +
			"To continue from its newest checkpoint, run: ringleader job submit --resume STORE"
	case f.StoreGone:
		return text + "; they have stored nothing: " + f.Error
	case f.StoredStep > 0:
		text += fmt.Sprintf("; they have stored step %d. To continue it", f.StoredStep)
	case f.Error != "":
		text += "; they could not store its state: " + f.Error + ". To continue from its newest checkpoint"
	default:
		text += "; they have not stored its state yet. To continue it afterwards"
	}
	return text + ", run: " + FormatContinuation(f)
}
