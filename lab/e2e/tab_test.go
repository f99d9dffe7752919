package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/ringleader-dev/ringleader/cluster/local"
)

// screenshotsVariable names a folder in which the tests of the dashboard leave pictures of it.
const screenshotsVariable = "RINGLEADER_SCREENSHOTS"

// tab is a page in Chromium that a test operates like a person. It speaks the DevTools protocol
// through two pipes, in which each message is JSON that ends with a zero byte.
type tab struct {
	*testing.T
	to, from *os.File
	answers  *bufio.Reader
	session  string
	calls    int
}

// openTab starts Chromium with an empty page. An exception in a page's script fails the test.
func openTab(t *testing.T) *tab {
	t.Helper()
	cmd := exec.Command(findBrowser(t), "--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking",
		"--user-data-dir="+t.TempDir(), "--window-size=1280,1500", "--remote-debugging-pipe")
	commands, to, err := os.Pipe()
	noError(t, err)
	from, answers, err := os.Pipe()
	noError(t, err)
	cmd.ExtraFiles = []*os.File{commands, answers}
	noError(t, cmd.Start())
	noError(t, commands.Close())
	noError(t, answers.Close())
	b := &tab{T: t, to: to, from: from, answers: bufio.NewReader(from)}
	t.Cleanup(func() {
		_ = to.Close() // Chromium ends with its pipe
		kill := time.AfterFunc(limit, func() { _ = cmd.Process.Kill() })
		defer kill.Stop()
		_ = cmd.Wait()
		_ = from.Close()
	})
	var opened struct{ TargetID, SessionID string }
	noError(t, b.call("Target.createTarget", object{"url": "about:blank"}, &opened))
	noError(t, b.call("Target.attachToTarget", object{"targetId": opened.TargetID, "flatten": true}, &opened))
	b.session = opened.SessionID
	noError(t, b.call("Runtime.enable", nil, nil))
	return b
}

type object = map[string]any

// call sends a command, and decodes its answer into result, unless that is nil.
func (b *tab) call(method string, params object, result any) error {
	b.calls++
	text, err := json.Marshal(struct {
		ID      int    `json:"id"`
		Method  string `json:"method"`
		Params  object `json:"params,omitempty"`
		Session string `json:"sessionId,omitempty"`
	}{b.calls, method, params, b.session})
	noError(b.T, err)
	_, err = b.to.Write(append(text, 0))
	noError(b.T, err)
	noError(b.T, b.from.SetReadDeadline(time.Now().Add(limit)))
	for {
		text, err := b.answers.ReadBytes(0)
		noError(b.T, err)
		var m struct {
			ID                    int
			Method                string
			Params, Result, Error json.RawMessage
		}
		noError(b.T, json.Unmarshal(text[:len(text)-1], &m))
		switch {
		case m.Method == "Runtime.exceptionThrown":
			b.Errorf("a script has failed: %s", m.Params)
		case m.ID != b.calls:
		case m.Error != nil:
			return fmt.Errorf("%s: %s", method, m.Error)
		case result == nil:
			return nil
		default:
			return json.Unmarshal(m.Result, result)
		}
	}
}

// tryScript returns the value of a script as a text. In it, $ finds an element, and text gives the
// text that an element shows.
func (b *tab) tryScript(script string) (string, error) {
	const helpers = `const $ = s => document.querySelector(s), text = s => $(s).innerText;`
	var out struct {
		Result           struct{ Value any }
		ExceptionDetails json.RawMessage
	}
	err := b.call("Runtime.evaluate", object{"expression": "{" + helpers + script + "}", "returnByValue": true}, &out)
	if out.ExceptionDetails != nil {
		err = fmt.Errorf("%s: %.300s", script, out.ExceptionDetails)
	}
	return fmt.Sprint(out.Result.Value), err
}

func (b *tab) runScript(script string) string {
	b.Helper()
	value, err := b.tryScript(script)
	noError(b.T, err)
	return value
}

// want fails the test unless a condition is true now.
func (b *tab) want(condition string) {
	b.Helper()
	if value, err := b.tryScript(condition); value != "true" {
		b.Errorf("%s is %s, error %v; the page says:\n%.1500s", condition, value, err, b.runScript("text('body')"))
	}
}

// await waits until a condition is true. Until then it may fail, as while a page loads.
func (b *tab) await(condition string) {
	b.Helper()
	if err := local.Poll(b.Context(), limit/4, condition, func(context.Context) (bool, error) {
		value, _ := b.tryScript(condition)
		return value == "true", nil
	}); err != nil {
		b.Fatalf("%v; the page says:\n%.1500s", err, b.runScript("text('body')"))
	}
}

// leave calls act, and waits until another page has loaded.
func (b *tab) leave(act func()) {
	b.Helper()
	b.runScript("window.isOld = true")
	act()
	b.await("!window.isOld && document.readyState === 'complete'")
}

func (b *tab) visit(url string) {
	b.Helper()
	b.leave(func() { noError(b.T, b.call("Page.navigate", object{"url": url}, nil)) })
}

// sendMouse sends an event of the mouse over an element, at a share of its width.
func (b *tab) sendMouse(selector string, share float64, event object) {
	b.Helper()
	var at [2]float64
	noError(b.T, json.Unmarshal([]byte(b.runScript(fmt.Sprintf(`const e = $(%q); e.scrollIntoView({block: 'nearest'});
const r = e.getBoundingClientRect(); JSON.stringify([r.left + r.width * %g, r.top + r.height / 2])`, selector, share))), &at))
	event["x"], event["y"] = at[0], at[1]
	noError(b.T, b.call("Input.dispatchMouseEvent", event, nil))
}

func (b *tab) hover(selector string, share float64) {
	b.Helper()
	b.sendMouse(selector, share, object{"type": "mouseMoved"})
}

// drag presses the button at one share of an element's width, and releases it at another.
func (b *tab) drag(selector string, from, to float64, clicks int) {
	b.Helper()
	b.hover(selector, from)
	b.sendMouse(selector, from, object{"type": "mousePressed", "button": "left", "clickCount": clicks})
	b.sendMouse(selector, to, object{"type": "mouseMoved", "button": "left", "buttons": 1})
	b.sendMouse(selector, to, object{"type": "mouseReleased", "button": "left", "clickCount": clicks})
}

func (b *tab) click(selector string) {
	b.Helper()
	b.drag(selector, .5, .5, 1)
}

// saveScreenshot leaves a picture of the page, if screenshotsVariable is set.
func (b *tab) saveScreenshot(name string) {
	if dir := os.Getenv(screenshotsVariable); dir != "" {
		var picture struct{ Data []byte }
		noError(b.T, b.call("Page.captureScreenshot", nil, &picture))
		noError(b.T, os.WriteFile(filepath.Join(dir, name+".png"), picture.Data, 0o600))
	}
}
