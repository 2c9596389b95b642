//go:build go1.21

package tester

import (
	"fmt"
	"time"
)

// Events have no colours.
const (
	COLOR_INFO, COLOR_NEUTRAL, COLOR_SUCCESS = "", "", ""
	COLOR_FAILURE, COLOR_FAULT, COLOR_USER   = "", "", ""
	TAG_INFO                                 = "info"
)

// Annotate makes an event, as a printed line does.
func Annotate(tag, title, details string) { fmt.Printf("%s: %s %s\n", tag, title, details) }

func AnnotateContinuousEnd(tag string) { Annotate(tag, "ends", "") }

func GetAnnotateTimestamp() int64 { return time.Now().UnixNano() }

func GetAnnotatorTimestamp() int64 { return time.Now().UnixNano() }

func AnnotatePoint(tag, title, details string) { Annotate(tag, title, details) }

func AnnotatePointColor(tag, title, details, _ string) { Annotate(tag, title, details) }

func AnnotateContinuous(tag, title, details string) { Annotate(tag, title, details) }

func AnnotateContinuousColor(tag, title, details, _ string) { Annotate(tag, title, details) }

func AnnotateInterval(tag string, _ int64, title, details string) { Annotate(tag, title, details) }

func AnnotateIntervalColor(tag string, _ int64, title, details, _ string) {
	Annotate(tag, title, details)
}

func AnnotateInfo(title, details string) { Annotate(TAG_INFO, title, details) }

func AnnotateInfoInterval(_ int64, title, details string) { Annotate(TAG_INFO, title, details) }

func PostAnnotatorInfoInterval(_ int64, title, details string) { Annotate(TAG_INFO, title, details) }
