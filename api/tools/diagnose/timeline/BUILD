# SPDX-License-Identifier: Apache-2.0
load("//deploy/bazel:defs.bzl", "lightcone_cc_library")
load("//deploy/bazel:embed.bzl", "lightcone_embedded_files")

# The scripts are concatenated into one module. Each may use the names of those before it.
PAGE = ["page/" + name for name in [
    "body.html",
    "timeline.css",
    "dom.js",
    "kinds.js",
    "model.js",
    "format.js",
    "filter.js",
    "state.js",
    "layout.js",
    "canvas.js",
    "axis.js",
    "marks.js",
    "arrows.js",
    "messages.js",
    "roles.js",
    "chart.js",
    "list.js",
    "details.js",
    "pointer.js",
    "controls.js",
    "main.js",
]]

genrule(
    name = "page",
    srcs = ["bundle.sh"] + PAGE,
    outs = ["timeline.html"],
    cmd = "bash $(SRCS) > $@",
)

lightcone_embedded_files(
    name = "timeline_files",
    srcs = ["timeline.html"],
)

lightcone_cc_library(
    name = "timeline",
    srcs = ["timeline.c"],
    hdrs = ["timeline.h"],
    visibility = ["//api/tools:users"],
    deps = [
        ":timeline_files",
        "//dataplane/base",
        "//deploy/bazel/sys:jansson",
    ],
)
