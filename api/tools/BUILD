# SPDX-License-Identifier: Apache-2.0

package_group(
    name = "users",
    packages = [
        "//api/cli/...",
        "//api/tools/...",
    ],
)
