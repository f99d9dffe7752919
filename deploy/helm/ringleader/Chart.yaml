apiVersion: v2
name: ringleader
description: Trains neural networks on elastic workers, with the same bits on any number of workers
type: application
version: 0.15.0
appVersion: "0.15.0"
kubeVersion: ">= 1.27.0-0"
