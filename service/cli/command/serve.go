package command

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/app"
	"delay-scheduler/service/cli/terminal"
)

// escapeWriter escapes the control characters that zap's encoders let through.
type escapeWriter struct{ to io.Writer }

// Write implements io.Writer. zap writes each entry in one call.
func (e escapeWriter) Write(entry []byte) (int, error) {
	if _, err := e.to.Write(safejson.Escape(entry)); err != nil {
		return 0, err
	}
	return len(entry), nil
}

// NewLogger returns the process's logger. zap's sampling is off, because each entry reports a state change and must be kept.
func NewLogger(c *config.Config, w io.Writer) (*zap.Logger, error) {
	level, err := zapcore.ParseLevel(c.Log.Level)
	if err != nil {
		return nil, fmt.Errorf("log.level is %q: %w", c.Log.Level, err)
	}
	enc := zap.NewProductionEncoderConfig()
	enc.TimeKey = "time"
	enc.EncodeTime = zapcore.ISO8601TimeEncoder
	enc.EncodeDuration = zapcore.StringDurationEncoder
	encoder := zapcore.NewJSONEncoder(enc)
	if c.Log.Format == "console" {
		enc.EncodeLevel = zapcore.CapitalLevelEncoder
		encoder = zapcore.NewConsoleEncoder(enc)
	}
	return zap.New(zapcore.NewCore(encoder, zapcore.Lock(zapcore.AddSync(escapeWriter{w})), level)), nil
}

// Serve runs the service that newApp builds until a signal stops it.
func Serve(c *cobra.Command, cfg *config.Config, version string, newApp func(*config.Config, string, *zap.Logger) (*app.App, error)) error {
	log, err := NewLogger(cfg, c.ErrOrStderr())
	if err != nil {
		return Usage(err)
	}
	defer func() { _ = log.Sync() }() // standard error may be a terminal, which cannot be synced
	// Ask now: once a terminal has closed, its file no longer seems to be one.
	ctx, abort, release := serviceSignals(c.Context(), log, terminal.IsTerminal(c.ErrOrStderr()))
	defer release()
	if f := c.Flags().Lookup("config"); f != nil && !f.Changed && f.Value.String() != "" {
		log.Info("found a configuration file", zap.Stringer("file", f.Value))
	}
	for _, w := range cfg.Warnings() {
		log.Warn("configuration: " + w)
	}
	a, err := newApp(cfg, version, log)
	if err != nil {
		return err
	}
	return a.Run(ctx, abort)
}
