# SPDX-License-Identifier: Apache-2.0
"""@lightcone_rules for Bazel 9: the C and shell rules. It has none built in, and would download them with a dozen other modules.

They have the attributes that Lightcone uses, and run the `gcc` on the actions' PATH with the options of Debian's Bazel.
Libraries are always linked statically.
"""

_CInfo = provider(
    "What a library passes on to its dependents. Each field is a depset.",
    fields = {
        "headers": "the files that they may include",
        "copts": "definitions and include directories",
        "links": "the linker's `inputs` and `options` for each library, dependents first",
    },
)

_COPTS = ["-U_FORTIFY_SOURCE", "-fstack-protector", "-fno-omit-frame-pointer", "-fPIC"]
_LINKOPTS = ["-Wl,-z,relro,-z,now", "-Wl,--build-id", "-lm"]

def _run(context, mnemonic, inputs, output, command):
    context.actions.run(
        executable = command[0],
        arguments = command[1:],
        inputs = inputs,
        outputs = [output],
        env = {"PWD": "/proc/self/cwd"},  # keeps the checkout's path out of the debug information
        use_default_shell_env = True,
        mnemonic = mnemonic,
        progress_message = "Building " + output.short_path,
    )

def _with_extension(files, *extensions):
    return [file for file in files if file.extension in extensions]

def _compile(context, source, headers, copts):
    output = context.actions.declare_file("_objs/%s/%so" % (context.label.name, source.short_path[:-len(source.extension)]))
    options = _COPTS + ["-iquote", ".", "-iquote", context.bin_dir.path] + copts + context.fragments.cpp.copts + context.attr.copts

    # As by --per_file_copt in .bazelrc, which Bazel hides from rules.
    options += ["-O0"] if source.basename.endswith("_test.c") else []
    options += ["-g2"] if source.path.startswith("api/client/") else []
    _run(context, "CppCompile", depset([source], transitive = [headers]), output, ["gcc"] + options + ["-c", source.path, "-o", output.path])
    return output

def _build(context):
    """Compiles the sources. Returns the objects, and a _CInfo whose links are those of the dependencies."""
    if "CC" in context.configuration.default_shell_env:
        fail("the conda toolchain has only GCC: use LIGHTCONE_TOOLCHAIN=debian for clang and the sanitizers")
    deps = [dep[_CInfo] for dep in context.attr.deps if _CInfo in dep]
    headers = depset(_with_extension(context.files.hdrs + context.files.srcs, "h", "inc"), transitive = [dep.headers for dep in deps])
    own = ["-D" + name for name in context.attr.defines]
    own += ["-isystem%s/%s/%s" % (root, context.label.package, name) for name in context.attr.includes for root in (".", context.bin_dir.path)]
    copts = depset(own, transitive = [dep.copts for dep in deps])
    objects = [_compile(context, source, headers, copts.to_list()) for source in _with_extension(context.files.srcs, "c", "cc")]
    return objects, _CInfo(headers = headers, copts = copts, links = depset(transitive = [dep.links for dep in deps], order = "topological"))

def _links(context, files, below):
    prebuilt = [file for file in context.files.srcs if file.extension == "a" or ".so" in file.basename]
    options = [file.path for file in files + prebuilt]
    options += [context.expand_location(option, context.attr.deps) for option in context.attr.linkopts]
    own = struct(inputs = tuple(files + prebuilt + _with_extension(context.files.deps, "lds")), options = tuple(options))
    return depset([own], transitive = [below], order = "topological")

def _runfiles(context, files):
    others = [target[DefaultInfo].default_runfiles for target in context.attr.deps + context.attr.data]
    return context.runfiles(files + context.files.data).merge_all(others)

def _library(context):
    files, info = _build(context)
    if files and not context.attr.alwayslink:
        archive = context.actions.declare_file("lib%s.a" % context.label.name)
        _run(context, "CppLink", files, archive, ["ar", "rcsD", archive.path] + [file.path for file in files])
        files = [archive]
    return [
        DefaultInfo(files = depset(files), runfiles = _runfiles(context, [])),
        _CInfo(headers = info.headers, copts = info.copts, links = _links(context, files, info.links)),
    ]

def _program(context):
    objects, info = _build(context)
    links = _links(context, objects, info.links).to_list()
    inputs = [file for link in links for file in link.inputs]
    shared = [file for file in inputs if ".so" in file.basename]
    output = context.actions.declare_file(context.label.name)
    command = ["gcc", "-shared" if context.attr.linkshared else "-pie", "-o", output.path]
    command += [option for link in links for option in link.options] + _LINKOPTS + context.fragments.cpp.linkopts
    command += ["-Wl,-rpath,$ORIGIN/%s%s" % ("../" * output.short_path.count("/"), file.owner.package) for file in shared]
    _run(context, "CppLink", inputs, output, command)
    environment = {name: context.expand_make_variables("env", value, {}) for name, value in context.attr.env.items()}
    return [DefaultInfo(executable = output, runfiles = _runfiles(context, shared)), RunEnvironmentInfo(environment)]

_ATTRIBUTES = {
    "alwayslink": attr.bool(),
    "copts": attr.string_list(),
    "data": attr.label_list(allow_files = True),
    "defines": attr.string_list(),
    "deps": attr.label_list(allow_files = True),
    "env": attr.string_dict(),
    "hdrs": attr.label_list(allow_files = True),
    "includes": attr.string_list(),
    "linkopts": attr.string_list(),
    "linkshared": attr.bool(),
    "linkstatic": attr.bool(),
    "srcs": attr.label_list(allow_files = True),
}

cc_library = rule(_library, attrs = _ATTRIBUTES, fragments = ["cpp"])
cc_binary = rule(_program, attrs = _ATTRIBUTES, fragments = ["cpp"], executable = True)
cc_test = rule(_program, attrs = _ATTRIBUTES, fragments = ["cpp"], test = True)

def cc_headers(library):
    return library[_CInfo].headers

def _script(context):
    output = context.actions.declare_file(context.label.name)
    context.actions.symlink(output = output, target_file = context.files.srcs[0], is_executable = True)
    return [DefaultInfo(executable = output, runfiles = _runfiles(context, context.files.srcs))]

sh_test = rule(_script, attrs = _ATTRIBUTES, test = True)
