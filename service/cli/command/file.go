package command

import (
	"path/filepath"
	"strings"
)

// fileFormats maps file extensions to the format that other programs expect. Extensions such as .txt or
// .out imply no format.
var fileFormats = map[string]string{
	".json": "json", ".jsonl": "json", ".ndjson": "json", ".csv": "csv", ".svg": "svg",
	".tsv": "tsv", ".xls": "xls", ".xlsx": "xlsx", ".ods": "ods", ".xml": "xml", ".yaml": "yaml", ".yml": "yaml",
	".parquet": "parquet", ".avro": "avro", ".html": "html", ".pdf": "pdf",
	".png": "png", ".jpg": "jpeg", ".jpeg": "jpeg", ".gif": "gif", ".webp": "webp",
	".gz": "gzip", ".tgz": "gzip", ".svgz": "gzip", ".zip": "zip", ".zst": "zstd", ".bz2": "bzip2", ".xz": "xz",
}

// FileFormat returns the format that a file's extension implies, or "".
func FileFormat(path string) string { return fileFormats[strings.ToLower(filepath.Ext(path))] }

// CheckFileFormat returns a usage error if the extension of a flag's file contradicts the format
// that will be written.
func CheckFileFormat(flag, path, format string) error {
	if promised := FileFormat(path); promised != "" && promised != format {
		return Usagef("--%s is %q, which names the format %s, but the output is %s: use a name that ends in .%[4]s", flag, path, promised, format)
	}
	return nil
}
