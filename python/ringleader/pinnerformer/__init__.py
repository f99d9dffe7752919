"""PinnerFormer as a PyTorch module. Unlike the rest of the package, this part needs PyTorch.

    ringleader.Run("run").export_pinnerformer("exported", data="shop")
    model, histories = PinnerFormer.load("exported"), Histories("exported")
    users = model.embed_users(collate([histories[0], histories[1]]))
    scores = users @ model.embed_items().T

The embeddings are those of `ringleader embed`, before it rounds them to float16.
"""

from ringleader.pinnerformer._histories import Histories, collate
from ringleader.pinnerformer._model import PinnerFormer

__all__ = ["Histories", "PinnerFormer", "collate"]
