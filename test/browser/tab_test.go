package browser

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// tab is a browser tab. Its methods fail the test on error.
type tab struct {
	t   *testing.T
	ctx context.Context
}

// openBrowser starts Chromium. A script error or a violation of the content security policy fails the test.
func openBrowser(t *testing.T) tab {
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(cmp.Or(os.Getenv("CHROMIUM"), "chromium")), chromedp.StartTimeout(patience), chromedp.DisableGPU,
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-background-networking", true),
		chromedp.Flag("disable-component-update", true), chromedp.Flag("disable-sync", true),
		chromedp.Flag("no-sandbox", os.Geteuid() == 0), // Chromium refuses to run its sandbox as root
	)
	ctx, stopAllocator := chromedp.NewExecAllocator(context.WithoutCancel(t.Context()), options...)
	ctx, stopBrowser := chromedp.NewContext(ctx)
	messages, done := chromedp.Console(ctx), make(chan struct{})
	go func() {
		defer close(done)
		for message, err := range messages {
			if err != nil {
				return
			}
			if text := fmt.Sprint(message); !strings.Contains(text, "Failed to load resource") {
				t.Errorf("console: %s", text)
			}
		}
	}()
	t.Cleanup(func() {
		stopBrowser()
		stopAllocator()
		<-done
	})
	b := tab{t, ctx}
	b.do(chromedp.EmulateViewport(1200, 700))
	return b
}

func (b tab) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- chromedp.Do(b.ctx, steps...) }() // a deadline on the first action would end the browser
	select {
	case err := <-result:
		if err != nil {
			b.t.Fatal(err)
		}
	case <-ctx.Done():
		b.t.Fatal("the browser does not respond")
	}
}

func (b tab) open(m *manager, path string) {
	b.t.Helper()
	b.do(chromedp.Navigate("http://" + m.ui + path))
}

// check evaluates a JavaScript condition.
func (b tab) check(condition string) {
	b.t.Helper()
	if ok, err := chromedp.Run(b.ctx, chromedp.Evaluate[bool]("Boolean("+condition+")")); err != nil || !ok {
		b.t.Errorf("%s is false (error: %v)", condition, err)
	}
}

// see waits until the visible text of the elements that match selector matches pattern.
func (b tab) see(selector, pattern string) {
	b.t.Helper()
	script := fmt.Sprintf(`[...document.querySelectorAll(%q)].filter(e => e.checkVisibility()).map(e => e.innerText).join(" ")`, selector)
	want, text, seen := regexp.MustCompile(pattern), "", false
	defer func() {
		if !seen {
			b.t.Logf("%s shows %q", selector, text)
		}
	}()
	eventually(b.t, selector+" shows "+pattern, func() bool {
		raw, err := chromedp.Run(b.ctx, chromedp.Evaluate[string](script)) // fails during a navigation
		text = strings.Join(strings.Fields(raw), " ")
		return err == nil && want.MatchString(text)
	})
	seen = true
}

// inspect checks that the page fits each screen, and saves pictures if SCREENSHOTS is set.
func (b tab) inspect(name string) {
	b.t.Helper()
	for _, screen := range []struct {
		name, scheme string
		width        int64
	}{{"phone", "light", 375}, {"dark", "dark", 1200}, {"light", "light", 1200}} {
		b.do(chromedp.EmulateViewport(screen.width, 700))
		media := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: screen.scheme}}}
		if _, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, media); err != nil {
			b.t.Fatal(err)
		}
		b.check(fmt.Sprintf("document.documentElement.scrollWidth <= %d", screen.width))
		if dir := os.Getenv("SCREENSHOTS"); dir != "" {
			picture, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, name+"-"+screen.name+".png"), picture, 0o644)
			}
			if err != nil {
				b.t.Fatal(err)
			}
		}
	}
}
