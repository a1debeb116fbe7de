# With three copies of each key, a quorum survives the loss of one pod. A pod that rebuilds its data is not ready, and counts as that one.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name | quote }}
  labels:
    {{- include "ringfort.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "ringfort.selector" . | nindent 6 }}
