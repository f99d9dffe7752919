"""Prints a made-up log in which the next action says little about the next weeks, as CSV.

Usage: python visits.py > visits.csv

A visit stays on one topic, so a model of the next action only has to repeat it. Later visits mostly
return to a few lasting interests, which is what the all-action losses are meant to learn.
"""

import random

USERS, VISITS_PER_USER, ACTIONS_PER_VISIT = 3000, 20, 6
TOPICS, ITEMS_PER_TOPIC, INTERESTS = 40, 20, 3
LOYALTY = 0.6  # share of the visits that are on one of the user's interests
START, SECONDS = 1_700_000_000, 84 * 86400


def main() -> None:
    draw = random.Random(1)
    popularity = [1 / (rank + 1) for rank in range(ITEMS_PER_TOPIC)]
    print("user,item,time")
    for user in range(USERS):
        interests = draw.choices(range(TOPICS), k=INTERESTS)
        for _ in range(VISITS_PER_USER):
            topic = draw.choice(interests if draw.random() < LOYALTY else range(TOPICS))
            arrival = START + draw.randrange(SECONDS)
            ranks = draw.choices(range(ITEMS_PER_TOPIC), popularity, k=ACTIONS_PER_VISIT)
            for i, rank in enumerate(ranks):
                print(f"{user},{topic * ITEMS_PER_TOPIC + rank},{arrival + 30 * i}")


if __name__ == "__main__":
    main()
