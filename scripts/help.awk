# Lists the targets of a Makefile that have a comment after "##", in groups, for `make help`.
BEGIN { FS = ":.*## " }

/^[a-z0-9-]+:.*## / {
  if ($1 ~ /^(build|demo|test|lint|format|docs|clean)$/) group = 1
  else if ($1 ~ /^(test|chaos)/) group = 3
  else if ($1 ~ /^bench/) group = 4
  else group = 2
  lines[group] = lines[group] sprintf("  %-17s %s\n", $1, $2)
}

END {
  printf "Everyday targets:\n%s\nBuilds and tools:\n%s\n", lines[1], lines[2]
  printf "Further tests:\n%s\nBenchmarks:\n%s", lines[3], lines[4]
}
