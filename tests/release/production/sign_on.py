# SPDX-License-Identifier: Apache-2.0
"""The company's identity provider, and a token file that is renewed as the kubelet does it."""
import pathlib
import threading

from identity_provider import IdentityProvider, Key, replace_file

LIFETIME_S = 60
RENEWAL_S = 5
GROUP = "Box Office"
CERTS, TOKEN = "signed-in", "signed-in/token"


class SignOn:
    def __init__(self, folder: pathlib.Path, hosts: list[pathlib.Path]) -> None:
        """`folder` is the operator's, and `hosts` are the root directories of the nodes' machines."""
        self.provider, self.file = IdentityProvider(*(it / "etc/lightcone/sso" for it in hosts)), folder / TOKEN
        (folder / CERTS).mkdir()
        (folder / CERTS / "ca.crt").symlink_to("../certs/app/ca.crt")  # It follows a rotation of the CA.
        self.lock, self.stopping = threading.Lock(), threading.Event()
        self.renewer = threading.Thread(target=self.keep_renewing)

    def __enter__(self) -> "SignOn":
        self.sign_with(self.provider.key)
        self.renewer.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self.stopping.set()
        self.renewer.join()

    def sign_with(self, key: Key | None = None) -> None:
        """Renews the token, and with a key also switches to that key."""
        with self.lock:
            self.provider.key = key or self.provider.key
            replace_file(self.file, self.provider.token("system:serviceaccount:shop:buyer", LIFETIME_S, groups=[GROUP]))

    def keep_renewing(self) -> None:
        while not self.stopping.wait(RENEWAL_S):
            self.sign_with()
