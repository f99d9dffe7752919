"""A Lightning script whose hook keeps a library's constants, and an output of each step."""

import http

import lightning
import torch


class Plane(lightning.LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.out = torch.nn.Linear(2, 1)
        self.rows: list[int] = []

    def training_step(self, points: torch.Tensor, batch_idx: int) -> dict[str, object]:
        loss = torch.nn.functional.mse_loss(self.out(points)[:, 0], points.sum(1))
        return {"loss": loss, "rows": len(points), "unused": None}

    def on_train_batch_end(self, outputs: dict[str, int], *_: object) -> None:
        self.rows.append(outputs["rows"])
        self.status = http.HTTPStatus.OK
        self.number_type = torch.bfloat16

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return torch.optim.SGD(self.parameters(), lr=0.1)


plane = Plane()
loader = torch.utils.data.DataLoader(torch.arange(60.0).sin().reshape(30, 2), 3)
lightning.Trainer(max_steps=10, logger=False, enable_checkpointing=False).fit(plane, loader)
print("kept:", plane.rows)
