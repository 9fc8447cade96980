# SPDX-License-Identifier: Apache-2.0
"""`compare --goals`: the speed that users see, as ratios beside their goals. See README.md."""
