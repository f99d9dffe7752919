"""The parts of a step that no library decides."""
