"""Makes an ordinary program of a LightningModule or a transformers.Trainer."""
