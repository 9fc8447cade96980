# SPDX-License-Identifier: Apache-2.0
"""Completion in the real zsh and fish, and the pages in the real man, compared with what `lightcone help` says."""
import os
import pathlib
import pty
import re
import select
import subprocess
import tempfile
import unittest

from programs import LIGHTCONE, PATIENCE_S, commands, commands_of, help_of, nouns, run


def options_of(command):
    options = re.search(r"(?s)\n(?:Options|Global options)\n.*", help_of(command).split("\nExamples\n")[0])[0]
    return set(re.findall(r"(?m)^  (?:-\w, )?(--[\w-]+)", options))


class InFolder(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.environment = {"PATH": f"{LIGHTCONE.parent}:/usr/bin:/bin", "HOME": str(self.folder), "LANG": "C.UTF-8", "TERM": "dumb"}


class Completion:
    """The cases of every shell. `offers` returns what the shell lists for a line."""

    def test_every_word_of_every_command_is_offered(self):
        following = {}
        for words in map(str.split, commands()):
            for i, word in enumerate(words):
                following.setdefault("".join(w + " " for w in words[:i]), set()).add(word)
        self.assertEqual(following["outbox topics "], {"create", "list", "alter", "delete"})
        for line, words in following.items():
            self.assertEqual(self.offers(line), words, line)

    def test_every_option_of_every_command_is_offered(self):
        for command in commands():
            self.assertEqual(self.offers(command + " --"), options_of(command), command)

    def test_values_and_operands(self):
        (self.folder / "people.csv").touch()
        for line, words in {"kv get --format ": "table json", "kv import a b --format ": "auto jsonl json csv tsv debian",
                            "--address kv --quiet shard transfer": "transfer transfer-leader", "help no": "node", "help kv de": "delete",
                            "kv scan watch --rev": "--reverse", "kv import people peo": "people.csv", "kv get peo": "",
                            "keyspace create k --sample peo": "people.csv"}.items():
            self.assertEqual(self.offers(line), set(words.split()), line)


class Fish(Completion, InFolder):
    def setUp(self):
        super().setUp()
        (self.folder / ".script").write_text(run(LIGHTCONE, "completion", "fish"))

    def offers(self, line):
        text = run("fish", "--no-config", "-c", "source .script; complete -C $argv[1]", "lightcone " + line,
                   env=self.environment, cwd=self.folder)
        return {row.split("\t")[0] for row in text.splitlines()}


class Zsh(Completion, InFolder):
    LOAD = "lightcone completion zsh >.functions/_lightcone; fpath+=(~/.functions); compinit -u -D"

    def setUp(self):
        super().setUp()
        (self.folder / ".functions").mkdir()
        # Ctrl-D lists the matches, and Ctrl-G marks their end and empties the line.
        (self.folder / ".zshrc").write_text(f"""
            PS1= LISTMAX=1000; unsetopt zle_bracketed_paste list_types always_last_prompt 2>/dev/null; autoload compinit; {self.LOAD}
            zstyle ':completion:*' verbose no
            mark() {{ BUFFER=; print -n '<end>' }}; zle -N mark; bindkey -e '^G' mark '^D' list-choices
            zle-line-init() {{ print -n '<end>' }}; zle -N zle-line-init""")
        self.terminal, other = pty.openpty()
        shell = subprocess.Popen(["setsid", "--ctty", "zsh", "-d", "-i"], stdin=other, stdout=other, stderr=other, cwd=self.folder,
                                 env={**self.environment, "TERM": "vt100", "COLUMNS": "200", "LINES": "200"})
        os.close(other)
        self.addCleanup(shell.wait)
        self.addCleanup(os.close, self.terminal)
        self.screen()

    def screen(self):
        text = b""
        while b"<end>" not in text:
            self.assertTrue(select.select([self.terminal], [], [], PATIENCE_S)[0], text)
            text += os.read(self.terminal, 65536)
        return re.sub(r"\x1b\[[?\d;]*[a-zA-Z]|\0", "", text.decode().partition("<end>")[0])

    def offers(self, line):
        os.write(self.terminal, f"lightcone {line}\x04\x07".encode())
        return set(" ".join(self.screen().split("\n")[1:-1]).split())


class ZshSourced(Zsh):
    LOAD = "compinit -u -D; source <(lightcone completion zsh)"


class Man(InFolder):
    def page(self, name):
        return run("man", "--warnings=w", "-M", self.folder, name, env={**self.environment, "MANWIDTH": "100"})

    def test_the_pages_say_what_the_help_says(self):
        run(LIGHTCONE, "man", self.folder / "man1")
        overview = self.page("lightcone")
        for noun in nouns():
            self.assertIn(f"lightcone-{noun}(1)", overview)
            page = self.page(f"lightcone-{noun}")
            self.assertNotRegex(page + overview, "troff:|warning:")
            for command in commands_of(noun):
                own, _, rest = help_of(command).partition("\nGlobal options\n")
                shared, _, examples = rest.partition("\nExamples\n")
                for paragraph in re.split(r"\n\n(?:usage: |Options\n)?", own.partition(" - ")[2]):
                    self.assertIn(" ".join(paragraph.split()), " ".join(page.split()), command)
                for line in examples.splitlines():
                    self.assertIn(line, page)
        self.assertIn(" ".join(shared.split()), " ".join(overview.split()))

    def test_a_folder_that_cannot_be_written_is_named(self):
        (self.folder / "file").touch()
        self.assertIn("file/lightcone.1: Not a directory", run(LIGHTCONE, "man", self.folder / "file", code=1))
        self.assertIn("a/b: No such file", run(LIGHTCONE, "man", self.folder / "a/b", code=1))
