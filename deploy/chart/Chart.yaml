apiVersion: v2
name: troupe
description: Runs a cluster of Troupe, as the replicas of your application or as separate nodes.
version: 0.6.0
kubeVersion: ">=1.30.0-0"
