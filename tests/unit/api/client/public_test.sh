#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# The public header compiles alone, its inline functions work, and the library's interface is that of public_abi.txt.
# A changed or missing line there breaks programs that were built before: it needs a new SONAME.
set -euo pipefail
header=$1 library=$2 pinned=$3
work=$TEST_TMPDIR
strict=(-Wall -Wextra -Wpedantic -Wconversion -Werror "-I$(dirname "$header")")

cat >"$work/inline.c" <<'END'
#include <lightcone.h>
#include <lightcone.h>
#include <assert.h>
int main(void) {
    assert(strcmp(status_name(STATUS_NOT_LEADER), "NOT_LEADER") == 0);
    assert(strcmp(status_name(STATUS_COUNT), "STATUS_?") == 0);
    assert(strcmp(status_text(STATUS_NOT_FOUND), "not found") == 0);
    assert(status_is_retryable(STATUS_OVERLOADED) && !status_is_retryable(STATUS_CORRUPT));
    assert(slice_equal(SLICE_LITERAL("ab"), slice_from_string("ab")));
    assert(!slice_equal(SLICE_LITERAL("ab"), SLICE_LITERAL("ac")));
    assert(slice_compare(SLICE_EMPTY, SLICE_LITERAL("a")) < 0);
    assert(slice_compare(SLICE_LITERAL("\xff"), SLICE_LITERAL("ab")) > 0);
    assert(slice_has_prefix(SLICE_LITERAL("ab"), SLICE_LITERAL("a")));
    assert(!slice_has_prefix(SLICE_LITERAL("a"), SLICE_LITERAL("ab")));
    return 0;
}
END
for compiler in 'gcc c c99' 'clang c c17' 'g++ c++ c++11' 'clang++ c++ c++20'; do
    read -r program language standard <<<"$compiler"
    "$program" -x "$language" "-std=$standard" "${strict[@]}" "$work/inline.c" -o "$work/inline"
    "$work/inline"
done

{
    printf '#include <lightcone.h>\n#include <stdio.h>\nint main(void) {\n'
    sed -n 's/^\(struct [a-z_]*\) {$/printf("\1 %zu\\n", sizeof(\1));/p' "$header"
    echo '}'
} >"$work/sizes.c"
gcc "${strict[@]}" -aux-info "$work/declared" "$work/sizes.c" -o "$work/sizes"
exported=$(nm -D --defined-only "$library" | awk '{print $3}' | LC_ALL=C sort)
echo "Comparing what the header declares with what the library exports"
diff <(sed -n 's/.*lightcone\.h.* extern [^(]*[ *]\([a-z_0-9]*\) (.*/\1/p' "$work/declared" | LC_ALL=C sort) - <<<"$exported"
echo "Comparing with $pinned"
{
    objdump -p "$library" | awk '$1 == "SONAME" {print $2}'
    "$work/sizes"
    echo "$exported"
} | diff "$pinned" -
[[ $(objdump -p "$library") != *jemalloc* ]]
