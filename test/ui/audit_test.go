//go:build ui

package ui

import (
	"context"
	"os"
	"path/filepath"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"
)

// display is a window size and a theme.
type display struct {
	name          string
	width, height int64
	theme         string
}

var (
	desktopLight = display{"light", 1280, 800, "light"}
	desktopDark  = display{"dark", 1280, 800, "dark"}
	phone        = display{"phone", 390, 844, "light"}
)

func (b *tab) show(d display) {
	b.t.Helper()
	b.do(chromedp.EmulateViewport(d.width, d.height))
	_, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: d.theme}},
	})
	require.NoError(b.t, err)
	b.await("innerWidth === %s && matchMedia(%s).matches", d.width, "(prefers-color-scheme: "+d.theme+")")
}

// audit checks the open page on every display for serious accessibility findings and for
// horizontal overflow. It reports all of them, so that one run shows all that needs fixing.
func (b *tab) audit(name string) {
	b.t.Helper()
	b.await("document.readyState === 'complete'")
	value[chromedp.Void](b, "uitest.freeze(true)")
	for _, d := range []display{phone, desktopDark, desktopLight} {
		b.show(d)
		for _, problem := range b.problems() {
			b.t.Errorf("%s, %s: %s", name, d.name, problem)
		}
		if dir := os.Getenv(envScreenshots); dir != "" {
			b.save(filepath.Join(dir, name+"-"+d.name+".png"), chromedp.FullScreenshot(100))
		}
	}
	value[chromedp.Void](b, "uitest.freeze(false)")
}

func (b *tab) problems() []string {
	b.t.Helper()
	if !value[bool](b, "'axe' in window") {
		value[chromedp.Void](b, axeSource)
	}
	return append(value[[]string](b, "uitest.overflow()"), value[[]string](b, "uitest.violations()")...)
}

func (b *tab) save(path string, screenshot chromedp.Action[[]byte]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, timeout)
	defer cancel()
	png, err := chromedp.Run(ctx, screenshot)
	require.NoError(b.t, err)
	require.NoError(b.t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(b.t, os.WriteFile(path, png, 0o644))
}
