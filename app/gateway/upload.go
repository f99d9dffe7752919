package gateway

import (
	"bytes"
	"context"
	"errors"
	"io"
	"mime"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/ringleader-dev/ringleader/internal/uploads"
	"github.com/ringleader-dev/ringleader/job"
	"github.com/ringleader-dev/ringleader/job/project"
)

const (
	maxUploads  = 2 // complete ones at a time: each is in memory
	uploadLimit = 30 * time.Minute
	formParts   = "job, program, project, set, resume, fork, from_scratch"
)

// isUpload tells whether a request submits a job as a form, which may have a project.
func isUpload(r *http.Request) bool {
	kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return kind == "multipart/form-data" && r.Pattern == "POST /v1/jobs"
}

// limitBody returns the size that the body of a request can have.
func limitBody(r *http.Request) int64 {
	if isUpload(r) {
		return maxBody + project.MaxArchive
	}
	return maxBody
}

// receiveUpload gives the body of a request time to arrive, and then calls use, for which r.Body is
// complete.
func (g *Gateway) receiveUpload(w http.ResponseWriter, r *http.Request, s *session, use func() error) error {
	// A writer that cannot do this has no deadline either.
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(uploadLimit))
	receive := func(spool io.Writer) error {
		_, err := io.Copy(spool, r.Body)
		switch {
		case errors.As(err, new(*http.MaxBytesError)):
			return refuse(http.StatusRequestEntityTooLarge, "the form has more than %d MiB; want only the files that the job needs", project.MaxBytes>>20)
		case err != nil && !errors.Is(err, uploads.ErrSpool):
			return refuse(http.StatusBadRequest, "body: %v; want the whole form within %v", err, uploadLimit)
		}
		return err
	}
	err := g.uploads.Receive(r.Context(), s.name, receive, func(body io.Reader) error {
		r.Body = io.NopCloser(body)
		return use()
	})
	if errors.Is(err, uploads.ErrSpool) {
		return refuse(http.StatusServiceUnavailable, "%v", err)
	}
	return err
}

// readForm reads a submission whose parts are the job file, the project, and the options.
func (b *submission) readForm(r *http.Request) error {
	parts, err := r.MultipartReader()
	for seen := map[string]bool{}; err == nil; {
		part, partErr := parts.NextPart()
		if err = partErr; err != nil {
			break
		}
		var content []byte
		if content, err = io.ReadAll(part); err != nil {
			break
		}
		name := part.FormName()
		if seen[name] && name != "set" {
			return refuseValue("part", name, "each part but set once")
		}
		seen[name] = true
		if err := b.takePart(name, content); err != nil {
			return err
		}
	}
	switch {
	case err != io.EOF: // a form that is cut off gives an error that wraps io.EOF
		return refuse(http.StatusBadRequest, "body: %v; want a form with the parts %s", err, formParts)
	case b.file == nil:
		return refuse(http.StatusBadRequest, `the form has no part "job"; want the job file, as with curl -F job=@job.yaml`)
	}
	return nil
}

func (b *submission) takePart(name string, content []byte) error {
	if name != "project" && len(content) > maxBody {
		return refuse(http.StatusRequestEntityTooLarge, "part %.100q has %d bytes; want at most %d", name, len(content), maxBody)
	}
	switch text := string(content); name {
	case "job":
		b.file = content
	case "program":
		b.program = content
	case "project":
		b.project = content
	case "set":
		b.set = append(b.set, text)
	case "resume":
		b.Resume = text
	case "fork":
		if b.Fork = text == "true"; !b.Fork && text != "false" {
			return refuseValue("fork", text, "true, false")
		}
	case "from_scratch":
		if b.FromScratch = text == "true"; !b.FromScratch && text != "false" {
			return refuseValue("from_scratch", text, "true, false")
		}
	default:
		return refuseValue("part", name, formParts)
	}
	return nil
}

// attachProgram makes the part "program" the text of a job's program.
func (b *submission) attachProgram(program *job.Program) error {
	switch {
	case program.File == "":
		return refuseValue("what.program.file", "", "the name of the uploaded program, such as train.py")
	case b.project != nil || program.HasProject() || program.Source != "":
		return refuse(http.StatusBadRequest, `the part "program" is for a single file; expected neither a project nor what.program.source beside it`)
	case !utf8.Valid(b.program) || len(b.program) == 0:
		return refuse(http.StatusBadRequest, `the part "program" is empty or is not UTF-8; expected the text of %.200q`, program.File)
	}
	program.Source = string(b.program)
	return nil
}

// sendProject stores the files of an upload that belong to a program, and makes the program refer
// to them.
func sendProject(ctx context.Context, s *session, upload []byte, program *job.Program) error {
	if program.Project == "" {
		return refuseValue("what.program.project", "", `the project's folder in the archive, such as "."; for a single file, send the part "program" instead`)
	}
	files, err := project.Select(bytes.NewReader(upload), *program)
	if err != nil {
		return refuse(http.StatusBadRequest, "project: %v", err)
	}
	url, err := s.StoreProject(ctx, files.Digest(), files.Pack)
	files.Attach(program, url)
	return err
}
