"""Four words have one meaning each (the glossary in docs/design/overview.md)."""

import re

import arrows
from tree import CPP

BUG_BANK = "replication/causal/bug_bank.h"  # planted bugs keep the names that seeds are noted under
FORMS = {
    "round": "round", "rounds": "round", "whole": "whole", "together": "together",
    "step": "step", "steps": "step", "stepped": "step", "stepping": "step",
}
MEANINGS = {
    "round": "a reap round",
    "step": "one call of a state machine, or one message of a transaction",
    "whole": "a copy that lacks nothing",
    "together": "keys that are kept in one partition",
}
# word: [(how the path begins, the names that may have the word there)], as regular expressions
HOMES = {
    "round": [
        (r"replication/(core|ports|reaping|repair|replica)/|protocol/(peer|record)/", r".*"),
        (r"replication/(atomic|causal|coordinator|hints|shard|types)/|server/(storage/|node/shard_driver)",
         r"[Rr]ounds?|(see|knows)_round|note_round_known|record_without_round"),
        (r"", r".*([Rr]ound_?([Mm]ark|Call|Reply|Vote)|round_trip).*|reap_rounds|rounds_disbelieved"),
    ],
    "step": [
        (r"replication/(repair/anti_entropy|shard/)", r"[Ss]tep"),
        (r"replication/membership/swim", r"(begin|end)_step"),
        (r"server/node/", r"after_membership_step"),
        (r"replication/(atomic|ports)/|protocol/peer/", r".*"),
        (r"", r"StepMail|deliver_step|early_steps_"),
    ],
    "whole": [
        (r"server/", r".*[Ww]hole_?[Ss]tore.*"),
        (r"", r"kWhole|kNotWhole|not_whole|(all_copies|is_source)_whole|whole_(copies|holder)"),
        (r"replication/membership/|server/node/node_membership", r"(is|set|all)_whole_?|kWholeFlag"),
        (r"replication/(coordinator/reads|ports/operation|repair/fill|replica/replica)"
         r"|protocol/peer/operation_bytes|server/(commands/versions|node/node(\.h|_membership|_questions))",
         r"whole"),
    ],
    "together": [
        (r"replication/keyspace/|protocol/record/node_file|server/commands/keyspaces", r".*"),
        (r"server/session/together_advisor", r".*"),
        (r"server/", r"(lie|are)_together|TogetherAdvisor"),
    ],
}
NOT_OURS = {"memtable_whole_key_filtering"}  # RocksDB's

TOKEN = re.compile(
    r'//[^\n]*|/\*.*?\*/|R"(?P<mark>\w*)\(.*?\)(?P=mark)"|"(?:\\.|[^"\\\n])*"'
    r"|\d[\w.']*|'(?:\\.|[^'\\\n])*'|(?P<name>(?:std::)?[A-Za-z_]\w*)", re.DOTALL)
ANY_FORM = re.compile("|".join(MEANINGS), re.IGNORECASE)
PART = re.compile(r"[A-Z]?[a-z]+|[A-Z]+(?![a-z])")


def is_at_home(word, path, name):
    return any(re.match(where, path) and re.fullmatch(names, name) for where, names in HOMES[word])


def one_meaning(tree):
    """Rule: a name in the product has one of the four words only where that has its meaning."""
    bugs = re.findall(r"\bX\((\w+),", tree.text(BUG_BANK)) if BUG_BANK in tree.files else []
    for path in tree.named(*CPP):
        if path.split("/")[0] not in arrows.PRODUCT:
            continue
        text = tree.text(path)
        for found in TOKEN.finditer(text):
            name = found["name"]
            if not name or not ANY_FORM.search(name):
                continue
            if name.startswith("std::") or name in NOT_OURS or name in bugs:
                continue
            for word in sorted({FORMS.get(part.lower()) for part in PART.findall(name)} - {None}):
                if not is_at_home(word, path, name):
                    line = text.count("\n", 0, found.start()) + 1
                    yield (f"{path}:{line}: {name}: '{word}' is {MEANINGS[word]}; take another "
                           "word, or list the name in tests/structure/words.py")
